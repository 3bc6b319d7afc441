import Keyspace
import Primitives
import StateMachine
import Wire

/// Says whether the caller of a long call may change all keys below a prefix.
package struct PrefixAccess: Sendable {
  private let context: ServiceContext<Node>
  private let range: KeyRange

  package init(_ prefix: Bytes, node: Node, settings: EtcdSettings, metrics: EtcdMetrics) {
    context = ServiceContext(node: node, settings: settings, metrics: metrics)
    range = .prefix(prefix)
  }

  /// Returns a check by the permissions that the caller has at the time of each check. It outlasts the caller's token.
  package func check(of call: any GRPCCall) -> @Sendable () -> GRPCStatus? {
    let identified = context.settledCaller(of: call)
    return {
      var caller = identified
      if case .user(let stamp) = caller {
        caller = .user(AuthStamp(user: stamp.user, revision: context.node.auth.state.revision))
      }
      do throws(GRPCStatus) {
        try context.authorize(caller) { (auth, stamp) throws(AuthError) in try auth.check(stamp, .write, range) }
        return nil
      } catch {
        return error
      }
    }
  }
}
