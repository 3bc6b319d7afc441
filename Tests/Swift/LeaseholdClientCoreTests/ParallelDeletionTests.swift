import LeaseholdClientCore
import Primitives
import Testing

@Suite("Leased cache: deletions side by side") final class ParallelDeletionTests {
  private var state = CacheState()

  @discardableResult
  private func evict(_ key: Bytes, as sequence: UInt64, refs: [Bytes]? = []) -> DeletionOrder {
    var order = DeletionOrder(sequence: sequence, eviction: sequence, key: key, isExplicit: false, usedSeconds: 10)
    order.refs = refs
    state.receive([.delete(order)])
    return order
  }

  private func claimAll() -> [UInt64] {
    var sequences: [UInt64] = []
    while let order = state.claimOrder() { sequences.append(order.sequence) }
    return sequences
  }

  private func answers(atMinute minute: Int64 = 0) -> [EventAnswer] {
    state.beginRound(atMilliseconds: minute * 60_000).answers
  }

  @Test("Sixteen orders run at once, and never two of one key")
  func bound() {
    let first = evict("k1", as: 0)
    for number in UInt64(1)...20 { evict(Bytes("k\(number)"), as: number) }
    #expect(claimAll() == [0] + Array(2...16))
    state.finish(first, .stale)
    #expect(claimAll() == [1])
  }

  @Test("A blob waits for its referrer without taking a place, and a cycle goes in the order of its events")
  func referrerFirst() {
    let action = evict("action", as: 0, refs: (1...20).map { Bytes("k\($0)") })
    for number in UInt64(1)...20 { evict(Bytes("k\(number)"), as: number, refs: ["action"]) }
    evict("other", as: 21)
    #expect(claimAll() == [0, 21])
    state.finish(action, .deleted(bytes: 1))
    #expect(claimAll() == Array(1...15))
  }

  @Test("An order whose refs are unknown goes before all later ones")
  func unknownRefs() {
    let first = evict("a", as: 1, refs: nil)
    evict("b", as: 2)
    #expect(claimAll() == [1])
    state.finish(first, .failed)
    #expect(claimAll() == [2])
  }

  @Test("A referrer whose deletion has failed postpones its blobs, but not for ever if it never comes again")
  func failedReferrer() {
    let action = evict("action", as: 1, refs: ["tree"])
    evict("tree", as: 2, refs: ["file"])
    evict("file", as: 3)
    #expect(claimAll() == [1])
    state.finish(action, .failed)
    #expect(claimAll() == [])
    #expect(answers() == [.postpone(1), .postpone(2), .postpone(3), .kick])
    #expect([9, 10, 20].map(answers) == [[], [.kick], [.kick]])
    evict("tree", as: 2, refs: ["file"])
    #expect(claimAll() == [2])
  }

  @Test("The refs of an upload protect their blobs before they are reported, and outlast a failed report")
  func unreportedRefs() {
    let claimed = evict("a", as: 1)
    #expect(claimAll() == [1])
    state.note(.upload, of: "action")
    _ = state.note(refs: ["a", "b"], of: "action")
    let isDeleted = state.decide(claimed, writtenSeconds: 1)
    #expect(!isDeleted)
    evict("b", as: 2)
    #expect(claimAll() == [])
    state.endRound(unsent: state.beginRound(atMilliseconds: 0), refused: [])
    var round = state.beginRound(atMilliseconds: 0)
    #expect(round.reports.map(\.refs) == [["a", "b"]])
    round.reports = []
    state.endRound(unsent: round, refused: [])
    evict("b", as: 2)
    #expect(claimAll() == [2])
  }
}
