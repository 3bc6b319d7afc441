import LeaseholdClientCore

/// How many calls a server gets at a time: as many as it answers within half of the time that a call may take.
///
/// A server with one worker queues the others. Calls that time out in that queue would be carried out all the same, and their
/// repeats would lengthen it.
struct CallWindow: Sendable {
  static let most = CacheState.Bounds().deletionsAtOnce
  private static let targetMilliseconds = CallOutcome.callSeconds * 1_000 / 2

  private(set) var size = most

  /// `place` counts the calls that were open when this one began, and itself.
  mutating func note(_ outcome: CallOutcome, place: Int, tookMilliseconds: Int64) {
    switch outcome {
    case .answered:
      let fitting = Double(place) * Double(Self.targetMilliseconds) / Double(max(1, tookMilliseconds))
      size = min(Self.most, Int(fitting.rounded(.up)))
    // A server that is known to be slow has the abandoned calls still before it.
    case .unanswered: if size < Self.most { size = 1 }
    case .refused, .broken: break
    }
  }
}
