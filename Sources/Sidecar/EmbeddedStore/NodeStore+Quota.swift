import CacheSidecar
import ClusterNode
import Primitives
import SidecarCore
import StateMachine

/// Keeps the sidecar working at the node's quota. Only what a caller adds is refused there. Renewals, evictions and
/// acknowledgements go on, and the old versions that they leave are compacted before they fill the node.
extension NodeStore {
  private static let admissionPollMilliseconds: Int64 = 50

  package var figures: StoreFigures { StoreFigures(space: space, isStateBlocked: node.isStateBlocked) }

  private var space: StoreSpace? {
    guard let quota = node.spaceQuota, let limit = quota.limitBytes else { return nil }
    return StoreSpace(
      usedBytes: Int64(quota.usedBytes), quotaBytes: limit, hasAlarm: !spaceAlarms.isEmpty,
      refusedCount: refusedCount.load(ordering: .relaxed))
  }

  private var spaceAlarms: [Alarm] { node.read { $0.alarms }.filter { $0.kind == .noSpace } }

  /// Proposes commands for which the quota does not count.
  ///
  /// While an alarm stands, every member refuses puts when it applies them. The log entry therefore lifts the alarms before
  /// these commands and raises them again after them. Nobody sees the state in between, and members of every version apply
  /// the entry alike.
  func propose(_ commands: [Command], inBackground: Bool = false) async throws(SidecarStoreError) -> [CommandResult] {
    let writes = commands.lazy.filter { if case .leaseRenew = $0 { false } else { true } }
    let bytes = writes.reduce(0) { $0 + $1.approximateBytes }
    compaction.withLock { $0.noteChanges(bytes: bytes) }
    let alarms = bytes == 0 ? [] : spaceAlarms
    let all =
      alarms.isEmpty
      ? commands : alarms.map { .alarm(.deactivate, $0) } + commands + alarms.map { .alarm(.activate, $0) }
    let result = await withCheckedContinuation { continuation in
      node.proposeBeyondQuota(own(all), inBackground: inBackground) { continuation.resume(returning: $0) }
    }
    let results = try result.mapError(SidecarStoreError.init).get()
    return alarms.isEmpty ? results : Array(results.dropFirst(alarms.count).dropLast(alarms.count))
  }

  func proposeWithinQuota(_ commands: [Command]) async throws(SidecarStoreError) -> [CommandResult] {
    try await admit(bytes: commands.reduce(0) { $0 + $1.approximateBytes })
    let result = await withCheckedContinuation { continuation in
      node.propose(own(commands)) { continuation.resume(returning: $0) }
    }
    switch result {
    case .failure(.noSpace): break
    case .failure(let error): throw SidecarStoreError(error)
    case .success(let results):
      if case .refused(.noSpace)? = results.last { break }
      return results
    }
    refusedCount.add(Int64(commands.count), ordering: .relaxed)
    throw .spaceExceeded
  }

  /// Returns at once, unless the disk is full and the compactions are behind.
  private func admit(bytes: Int) async throws(SidecarStoreError) {
    var waited: Int64 = 0
    while true {
      let isDiskFull = node.isDiskFull
      let isAdmitted = compaction.withLock {
        $0.admitRegistrations(bytes: bytes, isDiskFull: isDiskFull, waitedMilliseconds: waited)
      }
      if isAdmitted { return }
      do { try await clock.pause(Self.admissionPollMilliseconds) } catch { throw SidecarStoreError(.stopped) }
      waited += Self.admissionPollMilliseconds
    }
  }

  /// Compacts the keyspace if `QuotaCompaction` says so. `maintain` calls it several times a second.
  package func compactIfNeeded() async throws(SidecarStoreError) {
    let (space, isDiskFull) = (space, node.isDiskFull)
    let (revision, compacted, isCompacting) = node.read {
      ($0.keyspace.revision, $0.keyspace.compactRevision, $0.keyspace.isCompacting)
    }
    let target = compaction.withLock { rule in
      rule.look(space, isDiskFull: isDiskFull, revision: revision, compacted: compacted, isCompacting: isCompacting)
    }
    // A refusal means that another compaction has come first.
    if let target { _ = try await propose([.compact(revision: target)]) }
  }
}
