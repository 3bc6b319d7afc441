import ClusterNode
import LeaseholdSettings
import LogStorage
import Synchronization

/// Describes a member for systemd's status line: who leads its cluster, and which caches it serves.
package final class MemberStatus: Sendable {
  private let node: Node
  private let reporter: ServiceReporter
  private let latest = Mutex<MemberOutlook?>(nil)

  package init(_ node: Node, _ reporter: ServiceReporter) {
    self.node = node
    self.reporter = reporter
  }

  /// - Parameter plan: nil without a sidecar.
  package func report(_ plan: SidecarPlan?) {
    let caches = plan.map { "; serves \($0.summary)" } ?? ""
    reporter.follow { [self] in
      // The answer is for the next look, because the raft thread may take long.
      node.inquire { [self] outlook in
        if latest.withLock({ $0.exchange(outlook) }) != outlook { reporter.look() }
      }
      return activity(caches)
    }
  }

  private func activity(_ caches: String) -> ServiceActivity {
    if node.isCorrupt {
      return .waiting("its state differs from the cluster's: it serves no requests; replace this member")
    }
    guard let outlook = latest.withLock({ $0 }) else { return .starting("applying the log") }
    guard let leader = outlook.leader else {
      return outlook.memberCount == 1
        ? .starting("applying the log") : .waiting("waits for other members to elect a leader")
    }
    let size = "\(outlook.memberCount) member\(outlook.memberCount == 1 ? "" : "s")"
    return .serving((outlook.isLeader ? "leads \(size)" : "follows \(leader), one of \(size)") + caches)
  }
}

extension Optional {
  fileprivate mutating func exchange(_ new: Wrapped) -> Wrapped? {
    defer { self = new }
    return self
  }
}

extension OpeningProgress.Snapshot {
  /// For people.
  package var text: String {
    switch step {
    case .openingFolder: "opening the data directory"
    case .readingState: "reading the state: \(done) of \(total) records"
    case .readingLog where total == 0: "opening the log"
    case .readingLog: "reading the log: \(done >> 20) of \(total >> 20) MiB"
    case .preparingLog: "preparing the log"
    case .applyingLog: total == 0 ? "joining the cluster" : "applying the log: \(total) records"
    }
  }
}
