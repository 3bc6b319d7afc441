import Primitives

/// Kills all processes at a deadline. The guard may not signal a command that runs through sudo as another user, but it
/// may signal sudo, which kills its command two seconds after SIGALRM.
package struct KillRounds: Sendable {
  private enum Sudo {
    case notNeeded
    case killing(since: MonotonicTime)
    case failed
  }

  /// The time from SIGALRM until sudo's command has ended.
  private static let sudoMilliseconds: Int64 = 2_300
  /// The same on a busy machine. Once sudo is killed, nobody can stop its command.
  private static let lateSudoMilliseconds: Int64 = 10_000
  /// Processes that are forked in the meantime are found in the next round.
  private static let roundMilliseconds: Int64 = 10
  private static let hopelessRoundMilliseconds: Int64 = 250

  private var sudo = Sudo.notNeeded

  package init() {}

  /// - Returns: when to call again.
  package mutating func enforce(
    _ deadline: MonotonicTime, on descendants: Descendants, at now: MonotonicTime, _ output: inout [CommandGuard.Action]
  ) -> MonotonicTime {
    let sudoTime = deadline.advanced(byMilliseconds: -Self.sudoMilliseconds)
    guard now >= sudoTime else { return sudoTime }
    involveSudo(descendants, at: now, &output)
    guard now >= deadline else { return deadline }
    for process in descendants.all where !process.isForeign {
      if process.isSudo, case .killing = sudo { continue }
      output.append(.send(.kill, to: process))
    }
    if case .failed = sudo { return now.advanced(byMilliseconds: Self.hopelessRoundMilliseconds) }
    return now.advanced(byMilliseconds: Self.roundMilliseconds)
  }

  private mutating func involveSudo(
    _ descendants: Descendants, at now: MonotonicTime, _ output: inout [CommandGuard.Action]
  ) {
    // A hidden sudo stands for its command, which is hidden too.
    let foreign = descendants.all.filter { $0.isForeign || ($0.isHidden && $0.isSudo) }
    let patience = descendants.firstSudos.isEmpty ? Self.sudoMilliseconds : Self.lateSudoMilliseconds
    switch sudo {
    case _ where foreign.isEmpty: sudo = .notNeeded
    case .notNeeded:
      sudo = .killing(since: now)
      output += descendants.firstSudos.map { .send(.alarm, to: $0) }
    case .killing(let begin) where now >= begin.advanced(byMilliseconds: patience):
      sudo = .failed
      output.append(.say(.outOfReach(foreign)))
    case .killing, .failed: break
    }
  }
}
