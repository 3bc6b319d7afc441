import Primitives
import SidecarCore
import Synchronization

/// Tells by one read of the journal's head that fresh evictions have not been cancelled. See `OwnAppends`.
final class RecentAppends: Sendable {
  private let context: SidecarContext
  private let appends = Mutex(OwnAppends())

  init(context: SidecarContext) { self.context = context }

  /// Commits evictions that follow `head`. Returns the revisions of their records; nil if the append's guard has failed.
  func commit(_ plan: JournalPlanner.Evictions, after head: JournalHead) async throws(SidecarStoreError) -> [Int64?]? {
    let newHead = plan.append.head.encoded()
    let now = context.clock.monotonicMilliseconds()
    appends.withLock { $0.send(newHead, after: head.encoded(), at: now) }
    let revisions = try await context.store.commit(plan)
    appends.withLock { $0.answer(newHead, revision: revisions?.lazy.compactMap(\.self).min()) }
    return revisions
  }

  /// False if the records have to be looked at.
  func stand(since revision: Int64) async throws(SidecarStoreError) -> Bool {
    let now = context.clock.monotonicMilliseconds()
    guard appends.withLock({ $0.include(revision, at: now) }) else { return false }
    guard let head = try await context.store.get([context.layout.journalHead])[0] else { return false }
    return appends.withLock { $0.stand(since: revision, head: head.value, at: now) }
  }
}
