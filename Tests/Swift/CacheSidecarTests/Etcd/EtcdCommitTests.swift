import CacheSidecar
import Keyspace
import Primitives
import SidecarCore
import TestSupport
import Testing

/// Many changes that share etcd's transactions.
@Suite(.timeLimit(.minutes(10))) struct EtcdCommitTests {
  @Test("Exactly the changes that come too late are refused, however many are sent together")
  func refusals() async throws {
    let fixture = try await EtcdFixture()
    var random = SeededGenerator(seed: 5)
    let keys = (0..<1_300).map { Bytes("/other/\($0)") }
    var revisions = [Int64](repeating: 0, count: keys.count)
    for latePercent in [0, 1, 50, 100, 2, 0] {
      var areLate: [Bool] = []
      var changes: [Transition] = []
      for (key, revision) in zip(keys, revisions) {
        let isLate = Int.random(in: 0..<100, using: &random) < latePercent
        areLate.append(isLate)
        changes.append(
          Transition(
            comparisons: [.isAt(key, revision: isLate ? revision + 1_000_000 : revision), .isAbsent("/absent")],
            operations: [.put(PutRequest(key, "v"))]))
      }
      for (place, outcome) in try await fixture.store.commit(changes).enumerated() {
        switch outcome {
        case .done(_, let revision):
          #expect(!areLate[place])
          revisions[place] = revision
        case .conflict: #expect(areLate[place])
        }
      }
      let stored = try await fixture.store.get(keys).map { $0?.modRevision ?? 0 }
      #expect(firstDifference(stored, revisions) == nil)
    }
    await fixture.stop()
  }

  @Test("Operations without a condition are carried out before the changes after them")
  func preparations() async throws {
    let fixture = try await EtcdFixture()
    let late = Transition(comparisons: [.isAt("/late", revision: 9)], operations: [.put(PutRequest("/late", ""))])
    let prepared = Transition(operations: [.put(PutRequest("/prepared", ""))])
    let change = Transition(comparisons: [.isAbsent("/change")], operations: [.put(PutRequest("/change", ""))])
    _ = try await fixture.store.commit([late, prepared, change])
    let revisions = try await fixture.store.get(["/late", "/prepared", "/change"]).map { $0?.modRevision }
    #expect(revisions[0] == nil)
    let (preparedAt, changedAt) = (try #require(revisions[1]), try #require(revisions[2]))
    #expect(preparedAt <= changedAt)
    await fixture.stop()
  }

  @Test("An eviction stands until a hit cancels it, at whichever sidecar")
  func standing() async throws {
    let fixture = try await EtcdFixture()
    let other = try await EtcdFixture(etcd: fixture.etcd)
    let keys = (0..<300).map { Bytes("k\($0)") }
    _ = await fixture.perform(keys)
    #expect(await fixture.perform(keys, .evict).allSatisfy { $0 == .evictionStarted })
    var evictions: [(sequence: UInt64, entry: EntryName)] = []
    for (sequence, item) in try await fixture.sidecar.journal.items(from: 1, limit: 1_000) {
      if case .evict(let entry, _, _, _, _, _, _) = item { evictions.append((sequence, entry)) }
    }
    func cancelled() async throws -> [Bytes] {
      let revisions = try await fixture.sidecar.journal.revisionsOfDue(evictions, areNew: true)
      return zip(evictions, revisions).filter { $1 == nil }.map(\.0.entry.key)
    }
    #expect(evictions.count == keys.count)
    #expect(try await cancelled() == [])
    #expect(await fixture.hit("k7") == .revived)
    #expect(try await cancelled() == ["k7"])
    #expect(await other.hit("k9") == .revived)
    #expect(Set(try await cancelled()) == ["k7", "k9"])
    await other.stop()
    await fixture.stop()
  }

  @Test("A thousand entries are registered, renewed and evicted in few requests")
  func requests() async throws {
    let fixture = try await EtcdFixture("c:ttl=10s,window=2s,jitter=0")
    try await fixture.waitForOffice()
    let keys = (0..<1_000).map { Bytes("k\($0)") }
    func requests() -> Int { fixture.etcd.state.withLock { $0.requests } }
    let start = requests()
    #expect(await fixture.perform(keys).allSatisfy { $0 == .registered })
    #expect(requests() - start <= 20)
    try await fixture.advance(milliseconds: 2_500)
    let registered = requests()
    #expect(await fixture.perform(keys).allSatisfy { $0 == .renewed })
    #expect(requests() - registered <= 20)
    #expect(try await fixture.evicted(atLeast: keys.count, whileTimePasses: true) == Set(keys))
    await fixture.stop()
  }
}
