import CacheSidecar
import ClusterNode
import HostSupport
import InsightCore

extension NodeStore: LocalStore {
  /// How long the raft thread may take to say how far the other members are.
  private static let surveyPatience = Duration.seconds(1)

  package func overview() async -> StoreOverview {
    let own = node as? Node
    // Empty unless this member leads.
    let others = await within(Self.surveyPatience) { await own?.progressOfOthers() ?? [] } ?? []
    let (quota, status) = (node.spaceQuota, node.status)
    var overview = StoreOverview()
    overview.members = node.members.map { member in
      let (isSelf, progress) = (member.id == status.memberID, others.first { $0.id == member.id })
      let lag = isSelf ? status.raftIndex - min(status.appliedIndex, status.raftIndex) : progress?.lag
      let silence = isSelf ? nil : progress?.silentMilliseconds
      return (member.id, member.name, member.id == status.leaderID, member.isLearner, isSelf, lag, silence)
    }
    overview.term = status.term
    overview.revision = node.read { $0.keyspace.revision }
    overview.usedBytes = quota.map { Int64($0.usedBytes) } ?? status.databaseInUseBytes
    overview.quotaBytes = quota?.limitBytes
    overview.alarms = status.alarms.map { ($0.kind == .noSpace ? "NOSPACE" : "CORRUPT", $0.memberID) }
    return overview
  }

  /// Walks over a copy of the leases, so it holds up nothing.
  package func leasesByTime() -> (bins: [Int64], binMilliseconds: Int64) {
    let now = node.leaseClock
    let leases = node.read { $0.leases }
    var longest: Int64 = 0
    leases.forEach { _, _, deadline in longest = max(longest, deadline.milliseconds - now.milliseconds) }
    let width = DeadlineScale.width(covering: longest)
    var bins = [Int64](repeating: 0, count: Int(longest / width) + 1)
    leases.forEach { _, _, deadline in bins[Int(max(0, deadline.milliseconds - now.milliseconds) / width)] += 1 }
    return (bins, width)
  }
}
