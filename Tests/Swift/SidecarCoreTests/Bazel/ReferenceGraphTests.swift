import Primitives
import References
import Testing

@Suite("The rules for referrers")
struct ReferenceGraphTests {
  private static let hash = String(repeating: "a", count: 32)

  @Test(
    "After any changes, the graph has the referrers of a naive model, each before what it names",
    arguments: UInt64(0)..<20)
  func model(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    let keys = (0..<20).map { Bytes("k\($0)") }
    var graph = ReferenceGraph()
    var model: [Bytes: [Bytes]] = [:]
    for step in 0..<100 {
      let place = Int.random(in: keys.indices, using: &generator)
      let names = step % 4 == 0 ? nil : Array(keys[..<place].shuffled(using: &generator).prefix(2))
      model[keys[place]] = names
      if let names { graph.add(keys[place], naming: names) } else { graph.remove(keys[place]) }
    }
    for key in keys {
      var expected: Set = [key]
      for other in keys where !expected.isDisjoint(with: model[other] ?? []) { expected.insert(other) }
      let order = graph.orderOfDeletion([key])
      #expect(order.sorted() == expected.sorted())
      for (place, one) in order.enumerated() { #expect(Set(order[..<place]).isDisjoint(with: model[one] ?? [])) }
    }
    for key in keys { graph.remove(key) }
    #expect(graph.isEmpty)
  }

  @Test("Only a referrer that stays keeps a file, and the members of a ring do not keep each other")
  func keepers() {
    var graph = ReferenceGraph()
    graph.add("a", naming: ["b", "blob"])
    graph.add("b", naming: ["a"])
    #expect(graph.keeper(of: "blob") { _ in true } == "a")
    #expect(graph.keeper(of: "blob") { _ in false } == nil)
    #expect(graph.keeper(of: "a") { _ in true } == nil)
    graph.add("top", naming: ["a"])
    #expect(graph.keeper(of: "a") { _ in true } == "top")
  }

  @Test("An action that cannot be read casts doubt only on the blobs of its own cache, until it has gone")
  func doubts() {
    var graph = ReferenceGraph()
    let result = Bytes("team/ac/\(Self.hash)")
    graph.take(.failed("closed"), of: result)
    let doubts = ["team/cas/", "cas/", "team/ac/", "team/nar/"].map { graph.doubt(about: Bytes($0 + Self.hash)) }
    #expect(doubts == ["closed", nil, nil, nil])
    graph.remove(result)
    #expect(graph.isEmpty)
  }

  @Test("A key shows the cache that it belongs to")
  func scopes() {
    for name in ["\(Self.hash).narinfo", "\(Self.hash).ls", "nar/x.nar.xz", "nar/gzip/x"] {
      #expect(ReferenceScope(Bytes("a/b/\(name)")) == ReferenceScope(.nix, prefix: "a/b/"), "\(name)")
    }
    #expect(ReferenceScope(Bytes("nar/cas/\(Self.hash)")) == ReferenceScope(.bazel, prefix: "nar/"))
    for name in ["", "nar", "cas/x", "cas/aa/\(Self.hash)", "x.ls", "sonar/x"] {
      #expect(ReferenceScope(Bytes(name)) == nil, "\(name)")
    }
  }

  @Test("An action ends only if its file is still absent a minute after the first read")
  func missingFiles() {
    var missing = MissingFiles()
    missing.note("a", lacks: "blob")
    #expect(missing.file(ending: "a", at: 1_000_000) == nil)
    missing.noteRead(of: "a", at: 1_000_000)
    missing.noteRead(of: "a", at: 1_050_000)
    #expect(missing.file(ending: "a", at: 1_059_999) == nil)
    #expect(missing.takeDue(at: 1_060_000) == ["a"])
    #expect(missing.file(ending: "a", at: 1_060_000) == "blob")
    #expect(missing.nextLookAt == 1_120_000)
    missing.note("a", lacks: nil)
    missing.note("a", lacks: "blob")
    #expect(missing.file(ending: "a", at: 2_000_000) == nil)
  }
}
