import Primitives
import References
import Testing

@Suite("The order in which a limit takes referrers and blobs")
struct ReferenceRanksTests {
  private func ranks(_ names: [Bytes: [Bytes]], _ uses: [Bytes: Int64], pinned: Bytes? = nil) -> ReferenceRanks {
    var graph = ReferenceGraph()
    for (key, named) in names { graph.add(key, naming: named) }
    var files = ReferenceRanks.Files()
    for (key, use) in uses { files.add(key, usedAt: use, isPinned: key == pinned) }
    return ReferenceRanks(of: files, in: graph)
  }

  @Test("A path shares its rank with its blob, and ranks before the paths that it needs", arguments: UInt64(0)..<20)
  func order(seed: UInt64) throws {
    var generator = SeededGenerator(seed: seed)
    let paths = (0..<30).map { Bytes("p\($0)") }
    var names: [Bytes: [Bytes]] = [:]
    var uses: [Bytes: Int64] = [:]
    for (place, path) in paths.enumerated() {
      let blob = path + "-blob"
      names[path] = [blob] + Array(paths[..<place].shuffled(using: &generator).prefix(2))
      for key in [path, blob] { uses[key] = .random(in: 0..<5, using: &generator) }
    }
    let ranks = ranks(names, uses)
    for (key, use) in uses { #expect(ranks.rank(of: key, usedAt: use) != nil) }
    for (path, named) in names {
      let rank = try #require(ranks.rank(of: path))
      #expect(ranks.rank(of: named[0]) == rank)
      for needed in named.dropFirst() { #expect(try #require(ranks.rank(of: needed)) > rank) }
    }
  }

  @Test("A shared blob goes with its last referrer unless it was used later, and keeps no result with its own blob")
  func shared() {
    let ranks = ranks(
      ["a": ["of-a", "cold", "hot"], "b": ["of-b", "cold", "hot"], "c": ["hot"]],
      ["a": 1, "of-a": 1, "b": 2, "of-b": 2, "c": 0, "cold": 0, "hot": 9])
    #expect(ranks.rank(of: "a")?.usedMilliseconds == 1)
    #expect(ranks.rank(of: "cold") == ranks.rank(of: "b"))
    #expect(ranks.rank(of: "c")?.usedMilliseconds == 9)
    #expect(ranks.rank(of: "hot") == ranks.rank(of: "c"))
    #expect(ranks.rank(of: "cold", usedAt: 3) == nil)
  }

  @Test("A pin covers the closure, and not the referrers")
  func pins() {
    let ranks = ranks(["a": ["b"], "b": ["c"], "c": ["d"]], ["a": 1, "b": 1, "c": 1, "d": 1], pinned: "b")
    #expect(ranks.isPinned("d"))
    #expect(!ranks.isPinned("a"))
  }
}
