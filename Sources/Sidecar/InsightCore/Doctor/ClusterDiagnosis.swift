import Primitives
import SidecarCore

/// Which members are down or far behind, and how many more may fail.
enum ClusterDiagnosis {
  /// Under load, members differ by a few hundred entries.
  private static let maxLagEntries: Int64 = 1_000

  /// `hasQuorum`: the store has just answered a read that needs one.
  static func findings(_ members: [Checkup.Member], hasQuorum: Bool) -> [Finding] {
    let alarms = members.flatMap { member in member.alarms.map { alarm($0, at: member.name) } }
    guard members.count > 1 else { return alarms }
    let lagging = members.filter { $0.lag ?? 0 > maxLagEntries }.map { member in
      Finding(
        .note, .cluster, "\(member.name) is \(Figures.count(member.lag ?? 0)) log entries behind",
        remedy: "if it does not catch up, check its log, its disk and its connection to the leader")
    }
    let unasked = members.filter { $0.lag == nil && !$0.isDown }.map { member in
      Finding(
        .note, .cluster,
        "\(member.name) takes part, but a new connection to it fails: \(member.problem ?? "no answer")",
        remedy: "mend that before you restart a member, because it would not find its way back")
    }
    return [quorum(members, hasQuorum: hasQuorum)] + unasked + lagging + alarms
  }

  private static func quorum(_ members: [Checkup.Member], hasQuorum: Bool) -> Finding {
    let voters = members.filter { !$0.isLearner }
    let down = members.filter(\.isDown)
    let counted = voters.count { !$0.isDown } - (voters.count / 2 + 1)
    let spare = hasQuorum ? max(0, counted) : counted
    let more = down.isEmpty ? "" : " more"
    let outlook =
      spare < 0
      ? "too few members are left for a quorum"
      : spare == 0 ? "one\(more) loss stops the cluster" : "\(spare)\(more) may fail"
    guard !down.isEmpty else {
      return Finding(spare > 0 ? .well : .note, .cluster, "all \(members.count) members answer; \(outlook)")
    }
    let reasons = down.compactMap(\.problem).joined(separator: "; ")
    return Finding(
      down.allSatisfy(\.isLearner) ? .note : .fault(.memberDown), .cluster,
      "\(down.map(\.name).sorted().joined(separator: ", ")) \(down.count == 1 ? "is" : "are") down; \(outlook)",
      remedy: "start the stopped members, or check the peer port\(reasons.isEmpty ? "" : " (\(reasons))"); "
        + "`leasehold cluster replace NAME` replaces a lost member")
  }

  private static func alarm(_ kind: String, at member: String) -> Finding {
    let isFull = kind == "NOSPACE"
    return Finding(
      .fault(isFull ? .refusedWrites : .corruptMember), .cluster, "\(member) has raised the alarm \(kind)",
      remedy: isFull
        ? "raise quota-backend-bytes on that member" : "replace that member, then run `etcdctl alarm disarm`")
  }
}
