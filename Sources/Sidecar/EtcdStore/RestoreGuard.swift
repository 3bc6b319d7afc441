import CacheSidecar
import HostSupport
import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Passes all requests on, and compares the answers with its `StoreMarks`. Once the store has been restored, all requests fail,
/// because the sidecar's memory belongs to a history that the store no longer has. The sidecar then has to start afresh.
///
/// Until the first `look`, it only collects marks.
package final class RestoreGuard: EtcdBackend {
  private enum Phase: Equatable {
    case collecting
    case guarding
    case hasGoneBack
    /// Another sidecar has noticed a restore, and has dealt with it.
    case hasNewEpoch
  }

  private struct State {
    var marks: StoreMarks
    var phase = Phase.collecting

    var isOver: Bool { phase == .hasGoneBack || phase == .hasNewEpoch }
  }

  private static let refusal = EtcdFailure.other(
    .unavailable("the store has been restored, so the sidecar starts afresh; try again"))
  /// The journal may move faster than it can be checked. The write then relies on the check that has just passed.
  private static let maxHeadChecks = 2

  /// Rung when `isOver` becomes true.
  package let endings = Bell()
  private let backend: any EtcdBackend
  private let layout: StoreLayout
  private let state: Mutex<State>

  /// `marks` are those of an earlier run.
  package init(_ backend: any EtcdBackend, layout: StoreLayout, marks: StoreMarks? = nil) {
    self.backend = backend
    self.layout = layout
    state = Mutex(State(marks: marks ?? StoreMarks(layout: layout)))
  }

  package var marks: StoreMarks { state.withLock { $0.marks } }
  package var isOver: Bool { state.withLock { $0.isOver } }

  /// Reads the keys that show a restore. It throws only if the store fails; `isOver` has the result.
  package func look() async throws(SidecarStoreError) {
    state.withLock { if $0.phase == .collecting { $0.phase = .guarding } }
    let epochVersion = marks.epochVersion
    do throws(EtcdFailure) {
      for key in [layout.journalHead, layout.clock, layout.shownEpoch] { _ = try await range(RangeQuery(.single(key))) }
    } catch {
      if !isOver { throw error.storeError }
    }
    if marks.epochVersion != epochVersion { _ = end(.hasNewEpoch) }
  }

  /// Learns the store's ID, unless it is known. A store without one gets `newID`.
  package func identifyStore(newID: Bytes) async throws(SidecarStoreError) {
    if marks.knowsStoreID { return }
    do throws(EtcdFailure) {
      if try await storeID() == nil {
        let put = Operation.put(PutRequest(layout.storeID, newID))
        _ = try await transact(TransactionRequest(comparisons: [.isAbsent(layout.storeID)], success: [put]))
      }
      if let id = try await storeID() { state.withLock { $0.marks.note(storeID: id) } }
    } catch {
      throw error.storeError
    }
  }

  private func storeID() async throws(EtcdFailure) -> Bytes? {
    try await backend.range(RangeQuery(.single(layout.storeID))).records.first?.value
  }

  /// The store's present revision, if it has gone back and no sidecar has given it a new epoch since. Nil for another store.
  package func restoredRevision() async throws(SidecarStoreError) -> Int64? {
    try await look()
    guard state.withLock({ $0.phase == .hasGoneBack }) else { return nil }
    let found: RangeResult
    do throws(EtcdFailure) {
      let id: Bytes? = try await storeID()
      if marks.areOfOtherStore(thanWithID: id) { return nil }
      found = try await backend.range(RangeQuery(.single(layout.shownEpoch)))
    } catch {
      throw error.storeError
    }
    let hasNewEpoch = found.records.first?.version ?? 0 > marks.epochVersion
    return hasNewEpoch ? nil : found.revision
  }

  private func end(_ phase: Phase) -> EtcdFailure {
    state.withLock { if !$0.isOver { $0.phase = phase } }
    endings.ring()
    return Self.refusal
  }

  /// The revision and the mark of `key` that the answer to a request must not fall behind, if the request is sent now.
  private func expectation(of key: Bytes?) throws(EtcdFailure) -> (revision: Int64, mark: StoreMarks.Mark?) {
    let expected = state.withLock { state -> (Int64, StoreMarks.Mark?)? in
      switch state.phase {
      case .collecting: (0, nil)
      case .guarding: (state.marks.revision, key.flatMap { state.marks[$0] })
      case .hasGoneBack, .hasNewEpoch: nil
      }
    }
    guard let expected else { throw Self.refusal }
    return expected
  }

  private func check(_ record: KeyRecord?, of key: Bytes, against mark: StoreMarks.Mark?) async throws(EtcdFailure) {
    switch state.withLock({ $0.marks.judge(record, of: key, against: mark) }) {
    case .continues: return
    case .hasGoneBack: throw end(.hasGoneBack)
    case .dependsOnHistory(let known):
      let former: RangeResult
      do throws(EtcdFailure) {
        former = try await backend.range(RangeQuery(.single(key), revision: known.revision))
      } catch {
        // A compaction leaves nothing more to compare.
        if case .compacted = error { return }
        throw error
      }
      guard state.withLock({ $0.marks.confirms(former.records.first, known) }) else { throw end(.hasGoneBack) }
    }
  }

  // MARK: Requests

  package func range(_ query: RangeQuery) async throws(EtcdFailure) -> RangeResult {
    var key: Bytes?
    if case .single(let single) = query.range, query == RangeQuery(query.range) { key = single }
    let expected = try expectation(of: key)
    let result = try await backend.range(query)
    guard result.revision >= expected.revision else { throw end(.hasGoneBack) }
    guard let key else {
      state.withLock { $0.marks.note(revision: result.revision) }
      return result
    }
    let record = result.records.first
    try await check(record, of: key, against: expected.mark)
    state.withLock { state in
      state.marks.note(record, of: key, readAt: result.revision)
      if key == layout.shownEpoch { state.marks.epochVersion = record?.version ?? 0 }
    }
    return result
  }

  /// Each write holds only if neither the journal nor the store clock has gone back. So one that is sent before the next look
  /// changes nothing in a restored store.
  package func transact(_ request: TransactionRequest) async throws(EtcdFailure) -> EtcdTransactionAnswer {
    if request.isReadOnly { return try await intactBackend().transact(request) }
    // Another sidecar may have written a restored journal beyond the mark. The numbers in a subscriber's record would then
    // acknowledge other events, so that record is written only under a head whose history has been checked.
    let headCheckCount = request.puts(below: layout.allSubscribers) ? Self.maxHeadChecks : 0
    for _ in 0..<headCheckCount {
      let outcome = try await write(request, exactly: layout.journalHead)
      if !outcome.hasMoved { return outcome.answer }
      _ = try await range(RangeQuery(.single(layout.journalHead)))
    }
    return try await write(request, exactly: nil).answer
  }

  /// `hasMoved` is true if nothing was written because `exactKey` has been written since its mark.
  private func write(
    _ request: TransactionRequest, exactly exactKey: Bytes?
  ) async throws(EtcdFailure) -> (answer: EtcdTransactionAnswer, hasMoved: Bool) {
    let expected = try expectation(of: nil)
    let fences = state.withLock { $0.phase == .collecting ? [] : $0.marks.lastingRevisions }
    var fenced = request
    fenced.comparisons += fences.map { fence in
      fence.key == exactKey
        ? Comparison(.single(fence.key), .equal, .modRevision(fence.revision))
        : Comparison(.single(fence.key), .greater, .modRevision(fence.revision - 1))
    }
    fenced.failure += fences.map { .range(RangeQuery(.single($0.key))) }
    var answer = try await backend.transact(fenced)
    guard answer.revision >= expected.revision else { throw end(.hasGoneBack) }
    var hasMoved = false
    for fence in fences.reversed() where !answer.result.succeeded {
      guard case .range(let found)? = answer.result.results.popLast() else {
        throw .unanswered("the store's answer lacks a read of the transaction")
      }
      let revision = found.records.first?.modRevision ?? 0
      guard revision >= fence.revision else { throw end(.hasGoneBack) }
      if fence.key == exactKey { hasMoved = revision > fence.revision }
    }
    state.withLock { [answer] in $0.marks.note(request, answer.result, at: answer.revision) }
    return (answer, hasMoved)
  }

  package func grant(seconds: Int64) async throws(EtcdFailure) -> (lease: LeaseID, seconds: Int64) {
    try await intactBackend().grant(seconds: seconds)
  }

  package func revoke(_ lease: LeaseID) async throws(EtcdFailure) { try await intactBackend().revoke(lease) }

  package func keys(of lease: LeaseID) async throws(EtcdFailure) -> [Bytes]? {
    try await intactBackend().keys(of: lease)
  }

  package func keepAlive(_ lease: LeaseID) async throws(EtcdFailure) -> Bool {
    try await intactBackend().keepAlive(lease)
  }

  package func watch(
    _ range: KeyRange, from revision: Int64, telling kind: WatchKind
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    backend.watch(range, from: revision, telling: kind)
  }

  private func intactBackend() throws(EtcdFailure) -> any EtcdBackend {
    guard !isOver else { throw Self.refusal }
    return backend
  }
}

extension TransactionRequest {
  fileprivate func puts(below prefix: Bytes) -> Bool {
    success.contains { operation in
      switch operation {
      case .put(let put): put.key.hasPrefix(prefix)
      case .transaction(let inner): inner.puts(below: prefix)
      case .range, .delete: false
      }
    }
  }
}
