import StateMachine
import Wire

// Proposals while authentication is enabled.

extension ServiceContext {
  /// Calls `propose` with the commands in the name of the call's user. Permissions are checked when the commands are
  /// applied. Commands without a user are refused before they reach the log, unless a read barrier shows that
  /// authentication has been disabled.
  func authored(_ commands: [Command], _ call: UnaryCall, _ propose: @escaping @Sendable ([Command]) -> Void) {
    guard node.auth.isEnabled else { return propose(commands) }
    switch call.caller {
    case .user, .impostor: Self.author(commands, call, propose)
    case .nobody, .anyone: afterBarrier(call) { Self.author(commands, $0, propose) }
    }
  }

  private static func author(_ commands: [Command], _ call: UnaryCall, _ propose: ([Command]) -> Void) {
    switch call.caller {
    case .user(let stamp): propose(commands.map { .authored(.user(stamp), $0) })
    case .impostor: call.fail(EtcdErrors.invalidAuthToken)
    case .nobody: call.fail(EtcdErrors.userEmpty)
    case .anyone: propose(commands)
    }
  }

  /// Calls `then` if the caller has the root role, by users and roles that are at least as new as the call. For changes
  /// that members also propose by themselves: these are not checked when they are applied.
  func afterRootCheck(_ call: UnaryCall, _ then: @escaping @Sendable (UnaryCall) -> Void) {
    afterBarrier(call) { identified in
      do throws(GRPCStatus) { try self.authorize(identified.caller, .root) } catch {
        return identified.fail(error)
      }
      then(identified)
    }
  }
}
