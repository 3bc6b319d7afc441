import InsightCore
import Primitives
import Testing

/// The keys that `why` tries for a name in a build log.
@Suite struct KeyGuessTests {
  private static let hash = String(repeating: "0123abcd", count: 8)

  @Test("A URL stands for each end of its path, the longest first")
  func urls() throws {
    let guess = try #require(KeyGuess("https://ci:secret@host:8080/cache/a%20b/c?x=1"))
    #expect(guess.keys == ["cache/a b/c", "a b/c", "c"])
  }

  @Test("A digest is tried below the prefixes of known keys", arguments: [hash, "\(hash)/142", "sha256:\(hash)"])
  func digests(name: String) throws {
    var guess = try #require(KeyGuess(name))
    let isOtherKeyMeant = guess.note("team/cas/ff")
    #expect(!isOtherKeyMeant)
    #expect(guess.keys.contains(Bytes("team/cas/\(Self.hash)")))
    #expect(guess.keys.contains(Bytes("ac/\(Self.hash)")))
  }

  @Test("Other names are keys", arguments: ["release/1.0", "abc", "http://host", "\(hash)/file", ""])
  func others(name: String) {
    #expect(KeyGuess(name) == nil)
  }
}
