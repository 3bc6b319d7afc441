import Primitives
import SidecarCore

/// Which members are down, cannot write or are far behind, and how many more may fail.
enum ClusterDiagnosis {
  /// Under load, members differ by a few hundred entries.
  private static let maxLagEntries: Int64 = 1_000

  /// `hasQuorum`: the store has just answered a read that needs one.
  static func findings(_ members: [Checkup.Member], hasQuorum: Bool) -> [Finding] {
    let alarms = members.flatMap { member in member.alarms.map { alarm($0, at: member.name) } }
    guard members.count > 1 else { return (members.contains(where: \.hasFailedTestWrite) ? [stuckNode] : []) + alarms }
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

  private static var stuckNode: Finding {
    Finding(
      .fault(.silentStore), .store, "the node has not stored a test write \(hangTime)",
      remedy: "hits and evictions wait meanwhile: check the disk of the data directory, and the kernel's log")
  }

  private static var hangTime: String { "for \(TestWrite.hangMilliseconds / 1_000) seconds" }

  /// How many more voters may fail; negative if writes have stopped.
  private static func spareCount(_ members: [Checkup.Member], hasQuorum: Bool) -> Int {
    let voters = members.filter { !$0.isLearner }
    let counted = voters.count { !$0.isDown && !$0.hasFailedTestWrite } - (voters.count / 2 + 1)
    // The leader may reach members that this one does not. A read does not show that they write, since it needs no disk.
    let outcomes = members.compactMap(\.testWrite)
    let isWorking = outcomes.isEmpty ? hasQuorum : outcomes.contains(.applied)
    return isWorking ? max(0, counted) : counted
  }

  private static func names(_ members: [Checkup.Member]) -> String {
    members.map(\.name).sorted().joined(separator: ", ")
  }

  private static func quorum(_ members: [Checkup.Member], hasQuorum: Bool) -> Finding {
    let down = members.filter(\.isDown)
    let hung = members.filter { $0.testWrite == .hangs }
    let unconfirmed = members.filter { $0.testWrite == .unconfirmed && !$0.isDown }
    let losses = [loss(down: down), loss(hung: hung), loss(unconfirmed: unconfirmed)].compactMap(\.self)
    let spare = spareCount(members, hasQuorum: hasQuorum)
    let more = losses.isEmpty ? "" : " more"
    // Without a leader there is no test write, and hanging disks may be the reason.
    let isUntested = !hasQuorum && !members.contains { $0.testWrite == .applied }
    let outlook =
      switch spare {
      case ..<0: "too few members are left for a quorum"
      case _ where isUntested: "it is unknown which members can write"
      case 0: "one\(more) loss stops the cluster"
      default: "\(spare)\(more) may fail"
      }
    guard !losses.isEmpty else {
      return Finding(
        spare > 0 && !isUntested ? .well : .note, .cluster, "all \(members.count) members answer; \(outlook)",
        remedy: isUntested ? "if the store stays silent, check the members' logs and disks" : nil)
    }
    let hasLostVoter = !(down + hung).allSatisfy(\.isLearner)
    return Finding(
      hasLostVoter || spare < 0 ? .fault(.memberDown) : .note, .cluster,
      (losses.map(\.text) + [outlook]).joined(separator: "; "), remedy: losses.map(\.remedy).joined(separator: "; "))
  }

  private typealias Loss = (text: String, remedy: String)

  private static func loss(down: [Checkup.Member]) -> Loss? {
    guard !down.isEmpty else { return nil }
    let reasons = down.compactMap(\.problem).joined(separator: "; ")
    return (
      "\(names(down)) \(down.count == 1 ? "is" : "are") down",
      "start the stopped members, or check the peer port\(reasons.isEmpty ? "" : " (\(reasons))"); "
        + "`leasehold cluster replace NAME` replaces a lost member"
    )
  }

  private static func loss(hung: [Checkup.Member]) -> Loss? {
    guard !hung.isEmpty else { return nil }
    return (
      "\(names(hung)) cannot write: \(hung.count == 1 ? "its disk has" : "their disks have") stored nothing \(hangTime)",
      "check the disk of the data directory and the kernel's log on \(names(hung)) before you restart another member"
    )
  }

  private static func loss(unconfirmed: [Checkup.Member]) -> Loss? {
    guard !unconfirmed.isEmpty else { return nil }
    return (
      "\(names(unconfirmed)) \(unconfirmed.count == 1 ? "has" : "have") not confirmed a test write",
      "ask again before you restart a member, and if it stays so, check the log, the disk and the connection to the "
        + "leader on \(names(unconfirmed))"
    )
  }

  private static func alarm(_ kind: String, at member: String) -> Finding {
    let isFull = kind == "NOSPACE"
    return Finding(
      .fault(isFull ? .refusedWrites : .corruptMember), .cluster, "\(member) has raised the alarm \(kind)",
      remedy: isFull
        ? "raise quota-backend-bytes on that member" : "replace that member, then run `etcdctl alarm disarm`")
  }
}
