import CacheSidecar
import Primitives
import SidecarServer
import TestSupport
import Testing

@Suite struct BearerTokenTests {
  private let first = "0123456789abcdef"
  private let second = "ABCDEFGHIJKLMNOPQRSTUVWXYZ-._~+/="

  private func tokens(_ text: String) throws -> (BearerTokens, TemporaryDirectory) {
    let directory = TemporaryDirectory()
    try TemporaryDirectory.write(Array(text.utf8), to: directory.file("tokens"))
    return (try BearerTokens(path: directory.file("tokens")), directory)
  }

  @Test("Every token in the file is accepted, and no other")
  func accepted() throws {
    let (tokens, _) = try tokens("# builders\n\(first)  the farm\n\n\t\(second)\r\n")
    for token in [first, second] {
      #expect(tokens.admit(authorization: "Bearer \(token)"))
      #expect(tokens.admit(authorization: "bearer  \(token)"))
      #expect(!tokens.admit(authorization: token))
      #expect(!tokens.admit(authorization: "Basic \(token)"))
      #expect(!tokens.admit(authorization: "Bearer \(token)x"))
      #expect(!tokens.admit(authorization: "Bearer \(token)\(token)"))
      #expect(!tokens.admit(authorization: "Bearer \(token.dropLast())"))
      #expect(!tokens.admit(authorization: "Bearer x\(token.dropFirst())"))
    }
    for other in [nil, "", "Bearer", "Bearer ", "bearer the", "Bearer the farm"] {
      #expect(!tokens.admit(authorization: other))
    }
    #expect(!"\(tokens)".contains(first))
  }

  @Test("The old tokens stay valid when a new file cannot be used")
  func unusableFile() throws {
    let (tokens, directory) = try tokens(first + "\n")
    try TemporaryDirectory.write(Array("short           \n".utf8), to: directory.file("tokens"))
    #expect(throws: BearerTokens.Failure.self) { try tokens.reload() }
    #expect(tokens.admit(authorization: "Bearer \(first)"))
    try TemporaryDirectory.write(Array((second + "\n").utf8), to: directory.file("tokens"))
    try tokens.reload()
    #expect(tokens.admit(authorization: "Bearer \(second)") && !tokens.admit(authorization: "Bearer \(first)"))
  }

  @Test("Errors name the line and never the token")
  func errors() throws {
    for text in ["", "# none\n", "\(first)\nsecret\n", "\(first)\nsecret-secret-\u{e9}-secret\n"] {
      do {
        _ = try tokens(text)
        Issue.record("taken: \(text)")
      } catch let failure as BearerTokens.Failure {
        #expect(!failure.description.contains("secret") && failure.description.contains("/tokens"))
      }
    }
    #expect(throws: BearerTokens.Failure.self) { try BearerTokens(path: "/nowhere/tokens") }
  }

  @Test("Files with a byte-order mark or CRLF are accepted")
  func otherSystems() throws {
    let directory = TemporaryDirectory()
    let path = directory.file("tokens")
    let lines = Array("# für alle\r\n\(first)  the farm\r\n\(second)\r\n".utf8)
    try TemporaryDirectory.write([0xef, 0xbb, 0xbf] + lines, to: path)
    #expect(try BearerTokens(path: path).admit(authorization: "Bearer \(first)"))
    #expect(try BearerTokens.first(in: path) == first)
    try TemporaryDirectory.write([0xef, 0xbb, 0xbf] + Array(first.utf8), to: path)
    #expect(try BearerTokens(path: path).admit(authorization: "Bearer \(first)"))
    try TemporaryDirectory.write([0xff, 0xfe] + Array(first.utf8).flatMap { [$0, 0] }, to: path)
    for read in [{ _ = try BearerTokens(path: path) }, { _ = try BearerTokens.first(in: path) }] {
      let failure = #expect(throws: BearerTokens.Failure.self) { try read() }
      let advice = "the text is not UTF-8, or has a zero byte: save it as UTF-8"
      #expect(failure?.description == "the token file \(path), line 1: \(advice)")
    }
  }
}
