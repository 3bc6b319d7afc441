import Primitives
import References
import SidecarCore
import Testing

/// Which keys of a folder are read for references, and what becomes of a file that only looks like an action.
@Suite struct ReferenceRoleTests {
  private static let hash = String(repeating: "ab", count: 32)
  private static let path = String(repeating: "z9", count: 16)

  @Test("The key tells the reader, below any prefix", arguments: ["", "team/", "a/ac/cas/nar/"])
  func roles(prefix: String) {
    #expect(ReferenceRole(Bytes("\(prefix)ac/\(Self.hash)")) == .action(.bazel))
    #expect(ReferenceRole(Bytes("\(prefix)cas/\(Self.hash)")) == .blob(.bazel))
    #expect(ReferenceRole(Bytes("\(prefix)\(Self.path).narinfo")) == .action(.nix))
    #expect(ReferenceRole(Bytes("\(prefix)nar/1w1f.nar.xz")) == .blob(.nix))
  }

  @Test(
    "The keys of other tools have no role",
    arguments: ["ac/8ev70v031obeggeakgvj3oilcd1p57c", "a/c/0/\(hash)", hash, "mac/\(hash)", "a.narinfo", "ac/", "/"])
  func otherTools(key: String) {
    #expect(ReferenceRole(Bytes(key)) == nil)
  }

  @Test(
    "What cannot be read as an action is a plain entry if only its key says so",
    arguments: ["ac/\(hash)", "\(path).narinfo"])
  func lookalikes(key: String) {
    let contents: [Result<[UInt8], ContentFailure>] = [
      .success([0xcc, 0xac, 0, 1]), .success([0x1f, 0x8b, 0]), .failure(.tooLong), .failure(.absent),
    ]
    for content in contents {
      var walk = ActionWalk(Bytes(key), .guessed) { _ in nil }
      walk.take(content)
      guard case .done(.notAnAction) = walk.state else {
        Issue.record("\(content) gives \(walk.state)")
        continue
      }
    }
  }

  @Test("A file that may not be read leaves its references unknown")
  func unreadable() {
    var walk = ActionWalk(Bytes("ac/\(Self.hash)"), .guessed) { $0 }
    walk.take(.failure(.unusable("Permission denied")))
    guard case .done(let reading) = walk.state else {
      Issue.record("the walk goes on")
      return
    }
    #expect(reading == .failed("Permission denied"))
  }
}
