/// A signal does not say who else has got it. One to a process group looks like one to each of Leasehold's own processes,
/// unless its sender or a `GroupProbe` tells them apart.
///
/// So a wrapped command that may have got a request to stop has some time to end. After that, it gets the signal from
/// Leasehold, because a second signal is better than none.
package enum SignalDoubt {
  /// All of the guard's processes have got the signal, as when a sender selects by the program.
  case strong
  /// Only the processes in the command's group have got it.
  case moderate
  /// It also looks like a usual signal to a group: SIGINT, or one that SIGCONT follows, as from `timeout`.
  case slight

  package init(looksLikeGroup: Bool, isInterrupt: Bool, isFollowedByResume: Bool) {
    let ofGroup: SignalDoubt = isInterrupt || isFollowedByResume ? .slight : .moderate
    self = looksLikeGroup ? ofGroup : .strong
  }

  package var patienceMilliseconds: Int64 {
    switch self {
    case .strong: 2_000
    // `pipeline run` kills after ten seconds.
    case .moderate: 8_000
    case .slight: 60_000
    }
  }
}
