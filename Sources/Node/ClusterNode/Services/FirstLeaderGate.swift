import NIOCore
import Wire

/// Lets calls that require a leader wait for the first one after a start. Go's client gives a watch up for good when it
/// is answered with "no leader", and a member that has just started never knows one.
package struct FirstLeaderGate: GRPCCallGate {
  /// An election takes up to two timeouts, and a second one if the votes are split. The other members may start a
  /// moment after this one.
  private static let electionTimeouts: Int64 = 5

  private let opening = Milestone()

  /// The wait begins now.
  package init(_ node: Node, on eventLoop: any EventLoop) {
    let patience = TimeAmount.milliseconds(Self.electionTimeouts * node.configuration.electionTimeoutMilliseconds)
    eventLoop.scheduleTask(in: patience) { [opening] in opening.note() }
    node.milestones.leader.whenReached { [opening] in opening.note() }
  }

  package func holds(_ call: any GRPCCall) -> Bool { !opening.isReached && call.requiresLeader }

  package func whenOpen(_ release: @escaping @Sendable () -> Void) { opening.whenReached(release) }
}
