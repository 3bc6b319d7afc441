/// How many calls a server gets at a time: as many as it answers within half of the time that a call may take.
///
/// A server with one worker queues the others. Calls that time out in that queue would be carried out all the same, and their
/// repeats would lengthen it.
package struct CallWindow: Sendable {
  /// A hit cannot rescue a blob whose deletion queues inside the server, so this number is small.
  package static let most: Int = 16
  private static let target: Duration = CallOutcome.timeLimit / 2

  private(set) var size: Int = most

  /// `rank` counts the calls that were open when this one began, and itself.
  mutating func note(_ outcome: CallOutcome, rank: Int, took time: Duration) {
    switch outcome {
    case .answered:
      let fitting: Double = Double(rank) * (Self.target / max(.milliseconds(1), time))
      size = min(Self.most, Int(fitting.rounded(.up)))
    // A server that is known to be slow has the abandoned calls still before it.
    case .unanswered: if size < Self.most { size = 1 }
    case .refused, .broken: break
    }
  }
}
