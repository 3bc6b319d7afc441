import CacheSidecar
import Glibc
import Keyspace
import Primitives
import SidecarCore
import TestSupport
import Testing

/// `refs=nix` on a real state machine and a real folder. Store paths have numbers for names.
@Suite struct NarInfoReaderTests {
  private static let flag = "c:ttl=10s,window=1s,jitter=0,refs=nix"

  private let folder = TemporaryDirectory()

  init() { mkdir(folder.file("nar"), 0o700) }

  private func hash(_ path: Int) -> String { String(repeating: "0", count: 32 - String(path).count) + String(path) }
  private func narinfo(_ path: Int) -> Bytes { Bytes(hash(path) + ".narinfo") }
  private func nar(_ path: Int) -> Bytes { Bytes("nar/\(path).nar") }

  private func store(_ key: Bytes, _ content: [UInt8] = [1]) throws {
    try TemporaryDirectory.write(content, to: folder.file(String(decoding: key.array, as: UTF8.self)))
  }

  /// Stores paths with their references, and adopts their files. Their reading then renews nothing in the background.
  private func upload(_ paths: [Int: [Int]], to fixture: EntryFixture) async throws {
    for (path, references) in paths {
      let names = ([path] + references).map { hash($0) + "-name" }.joined(separator: " ")
      try store(nar(path))
      try store(narinfo(path), Array("URL: nar/\(path).nar\nReferences: \(names)\n".utf8))
    }
    let keys = paths.keys.sorted().flatMap { [nar($0), narinfo($0)] }
    _ = await fixture.perform(keys.map { ($0, .register(EntryRegistration(idleMilliseconds: 1))) })
  }

  private func fixture(_ flag: String = flag) async throws -> EntryFixture {
    let fixture = try await EntryFixture(flag)
    fixture.sidecar.actions.use(["c": CacheContent(folder: folder.path)])
    return fixture
  }

  /// Reads until nothing changes any more.
  private func read(_ fixture: EntryFixture) async -> ActionReader.Round {
    for _ in 0..<100 {
      let round = await fixture.sidecar.actions.round(fixture.cache)
      if round != .again { return round }
    }
    return .again
  }

  /// Lets steps of six seconds pass, each with a hit on these keys.
  private func pass(steps: Int, using keys: [Bytes], in fixture: EntryFixture) async throws {
    for _ in 0..<steps {
      fixture.node.advance(milliseconds: 6_000)
      for key in keys { _ = await fixture.hit(key) }
      try await fixture.sidecar.scan()
    }
  }

  /// In the order of delivery. An eviction whose guard has failed leaves a void item in the journal.
  private func evicted(_ fixture: EntryFixture) async throws -> [Bytes] {
    var keys: [Bytes] = []
    for (sequence, item) in try await fixture.journal() {
      guard let key = item.eviction(sequence: sequence)?.entry.key else { continue }
      if case .evicting(sequence, _)? = try await fixture.record(key)?.state { keys.append(key) }
    }
    return keys
  }

  @Test("A hit on a narinfo keeps a deep and wide closure, and each narinfo goes before all that it names")
  func closure() async throws {
    let fixture = try await fixture()
    // A chain of 150 paths, each of which also needs path 0. Path 999 is in another cache.
    var paths = Dictionary(uniqueKeysWithValues: (1...150).map { ($0, [$0 - 1, 0]) })
    (paths[0], paths[500]) = ([999], [0])
    try await upload(paths, to: fixture)
    _ = await fixture.register("nix-cache-info")
    #expect(await read(fixture) == .done)
    for _ in 0..<4 {
      try await pass(steps: 1, using: [], in: fixture)
      // Each path has a nar, a listing and one narinfo below it. All share `nix-cache-info`.
      try await fixture.sidecar.renewingRefs(3 * 151 + 1) { #expect(await fixture.hit(narinfo(150)) == .renewed) }
    }
    #expect(try await evicted(fixture) == [narinfo(500), nar(500)])
    try await pass(steps: 4, using: [], in: fixture)
    #expect(try await evicted(fixture).count == 2 * paths.count)
    let places = Dictionary(uniqueKeysWithValues: try await evicted(fixture).enumerated().map { ($1, $0) })
    for (path, references) in paths {
      for key in references.filter({ $0 != 999 }).map(narinfo) + [nar(path)] {
        #expect(try #require(places[narinfo(path)]) < #require(places[key]))
      }
    }
    #expect(try await fixture.record("nix-cache-info")?.state == .live)
  }

  @Test("A deleted nar takes along the paths that need it, and a deleted listing takes nothing")
  func deletions() async throws {
    let fixture = try await fixture()
    let listing = Bytes(hash(1) + ".ls")
    _ = await fixture.register(listing)
    try await upload([1: [], 2: [1], 3: [2]], to: fixture)
    #expect(await read(fixture) == .done)
    #expect(await fixture.evict(listing) == .evictionStarted)
    #expect(await fixture.evict(nar(2)) == .evictionStarted)
    #expect(try await evicted(fixture) == [listing, narinfo(3), narinfo(2), nar(2)])
  }

  @Test("A narinfo whose nar is gone is evicted, so that clients upload both again")
  func lostNar() async throws {
    let fixture = try await fixture()
    try await upload([1: []], to: fixture)
    #expect(await read(fixture) == .done)
    try await upload([2: [1]], to: fixture)
    #expect(unlink(folder.file("nar/2.nar")) == 0)
    #expect(await read(fixture) == .done)
    #expect(try await evicted(fixture) == [narinfo(2)])
  }

  @Test("While a narinfo is compressed in an unknown way, neither a nar nor another narinfo expires")
  func compressed() async throws {
    let fixture = try await fixture()
    try await upload([1: [], 2: [1]], to: fixture)
    try store(narinfo(2), [0x28, 0xb5, 0x2f, 0xfd, 0, 0])
    #expect(await read(fixture) == .failed)
    #expect(
      fixture.sidecar.actions.backlog(of: "c").problem?.hasPrefix("\(narinfo(2)) is neither text nor gzip") == true)
    try await pass(steps: 3, using: [narinfo(2)], in: fixture)
    #expect(try await evicted(fixture) == [])
    #expect(await fixture.evict(narinfo(2)) == .evictionStarted)
    #expect(await read(fixture) == .done)
    try await pass(steps: 4, using: [], in: fixture)
    #expect(try await evicted(fixture).count == 4)
  }

  @Test("Narinfo files from another rule for references are read, too", arguments: ["renew", "bazel"])
  func earlier(rule: String) async throws {
    let fixture = try await fixture("c:ttl=10s,window=1s,jitter=0,refs=\(rule)")
    try await upload([1: [], 2: [1]], to: fixture)
    #expect(await read(fixture) == .done)
    try await fixture.sidecar.take([try CachePolicy(flag: Self.flag)])
    #expect(await read(fixture) == .done)
    #expect(try await fixture.record(narinfo(2))?.refs == [narinfo(1), nar(2)])
  }
}
