import ClusterNode
import Keyspace
import Primitives
import SidecarCore
import StateMachine

/// A store in this process, as its operator wants to see it.
package struct StoreOverview: Sendable {
  package var status: NodeStatus
  package var members: [ClusterMember]
  /// Empty unless this member leads.
  package var progress: [MemberProgress]
  package var revision: Int64
  package var usedBytes: Int64
  /// Nil without a limit.
  package var quotaBytes: Int64?
}

/// The leases of a store by the time that they have left, in bins of equal width.
package struct LeasesByTime: Sendable {
  package var count: Int
  package var bins: [Int64]
  package var binMilliseconds: Int64
}

extension SidecarStore {
  package func knownTimeLeft(_ markers: [MarkerLease]) -> [LeaseTime?] { markers.map { _ in nil } }
  package func overview() async -> StoreOverview? { nil }
  package func leasesByTime() -> LeasesByTime? { nil }

  /// Entries that cannot be read have no time.
  func knownTimeLeft(_ entries: [Result<StoredEntry, SidecarStoreError>]) -> [LeaseTime?] {
    knownTimeLeft(
      entries.map { entry in
        guard case .success(let stored) = entry else { return MarkerLease(marker: nil, lease: 0) }
        return MarkerLease(marker: stored.marker, lease: stored.lease)
      })
  }
}

extension EmbeddedStore {
  /// How long the raft thread may take to say how far the other members are.
  private static let surveyPatience = Duration.seconds(1)

  /// Reads what this member has applied, which may be a moment behind the leader.
  package func knownTimeLeft(_ markers: [MarkerLease]) -> [LeaseTime?] {
    // New entries have no lease yet.
    markers.allSatisfy { $0.lease == 0 } ? markers.map { _ in nil } : times(of: markers.map(\.lease))
  }

  package func overview() async -> StoreOverview? {
    let own = node as? Node
    let progress = await within(Self.surveyPatience) { await own?.progressOfOthers() ?? [] }
    let (quota, status) = (own?.quota, node.status)
    return StoreOverview(
      status: status, members: node.members, progress: progress ?? [], revision: node.read { $0.keyspace.revision },
      usedBytes: quota.map { Int64($0.usedBytes) } ?? status.databaseInUseBytes, quotaBytes: quota?.limitBytes)
  }

  /// Walks over a copy of the leases, so it holds up nothing.
  package func leasesByTime() -> LeasesByTime? {
    let now = node.leaseClock
    let leases = node.read { $0.leases }
    var longest: Int64 = 0
    leases.forEach { _, _, deadline in longest = max(longest, deadline.milliseconds - now.milliseconds) }
    let width = DeadlineScale.width(covering: longest)
    var bins = [Int64](repeating: 0, count: Int(longest / width) + 1)
    leases.forEach { _, _, deadline in bins[Int(max(0, deadline.milliseconds - now.milliseconds) / width)] += 1 }
    return LeasesByTime(count: leases.count, bins: bins, binMilliseconds: width)
  }
}

extension EtcdStore {
  package func knownTimeLeft(_ markers: [MarkerLease]) -> [LeaseTime?] {
    let now = clock.monotonicMilliseconds()
    guard let storeClock = state.withLock({ $0.estimate.clock(at: now) }) else { return markers.map { _ in nil } }
    return markers.map { held in
      guard let marker = held.marker, let deadline = marker.deadlineMilliseconds else { return nil }
      return LeaseTime(deadlineMilliseconds: deadline, grantedMilliseconds: marker.grantedMilliseconds, at: storeClock)
    }
  }
}
