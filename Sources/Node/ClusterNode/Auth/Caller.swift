import FoundationEssentials
import Primitives
import StateMachine
import Wire

/// The caller of a request, as far as it is known.
package enum Caller: Sendable {
  /// Authentication is disabled.
  case anyone
  /// Authentication is enabled, and the call names no user.
  case nobody
  /// The call has a token that is not valid.
  case impostor
  indirect case user(AuthStamp)
}

/// The requirement of a method for its caller, checked before the request itself.
enum Access: Sendable {
  /// Nothing: the method is open to every caller, or decides by the request itself.
  case open
  /// Any authenticated user.
  case user
  /// A user with the root role.
  case root
}

// This is the only place that maps calls to users: by the token in the call's metadata, otherwise by the certificate of
// its connection. A call that the gateway makes for an HTTP request has that request's metadata and no certificate. As
// in etcd, certificates identify users for gRPC only.

extension ServiceContext {
  /// nil when the token was issued by a log entry that this member has not applied yet. Ask again after a read barrier.
  func caller(of call: any GRPCCall) -> Caller? {
    guard node.auth.isEnabled else { return .anyone }
    if let token = call.metadata("token") ?? call.metadata("authorization") { return caller(with: token) }
    guard settings.auth.namesComeFromCertificates, let name = call.peerCommonName else { return .nobody }
    return .user(AuthStamp(user: Bytes(name), revision: node.auth.state.revision))
  }

  private func caller(with token: String) -> Caller? {
    switch settings.auth.tokens {
    case .signed(let tokens):
      return tokens.check(token, at: Date().timeIntervalSince1970).map { .user($0) } ?? .impostor
    case .simple:
      if let holder = holder(of: token) { return holder }
      guard let index = TokenStore.index(of: token) else { return .impostor }
      guard index <= node.status.appliedIndex else { return nil }
      // The entry may have been applied between the two look-ups.
      return holder(of: token) ?? .impostor
    }
  }

  private func holder(of token: String) -> Caller? {
    // Read the revision first: a token that is used while permissions change gets the older revision.
    let revision = node.auth.state.revision
    return node.auth.tokens.use(token, at: .now).map { .user(AuthStamp(user: $0, revision: revision)) }
  }

  /// The caller after a read barrier: a token that is still unknown is not valid.
  func settledCaller(of call: any GRPCCall) -> Caller { caller(of: call) ?? .impostor }

  /// Calls `then` with the call's caller: at once, or after a read barrier if the token is not known yet.
  func identify(_ call: UnaryCall, _ then: @escaping @Sendable (UnaryCall) -> Void) {
    var identified = call
    if let caller = call.caller(in: self) {
      identified.caller = caller
      return then(identified)
    }
    afterBarrier(call, then)
  }

  /// Identifies the caller again if permissions have changed, or authentication was enabled, since the call arrived.
  func identifiedAnew(_ call: UnaryCall) -> UnaryCall {
    if case .user(let stamp) = call.caller, stamp.revision == node.auth.state.revision { return call }
    var identified = call
    identified.caller = call.caller(in: self) ?? .impostor
    return identified
  }

  // MARK: Authorization

  /// Runs a check on the current users and roles and throws its refusal as a gRPC status.
  func authorize(
    _ caller: Caller, _ check: (AuthState, AuthStamp?) throws(AuthError) -> Void
  ) throws(GRPCStatus) {
    guard node.auth.isEnabled else { return }
    let stamp = try stamp(of: caller)
    do throws(AuthError) { try check(node.auth.state, stamp) } catch { throw EtcdErrors.status(for: error) }
  }

  func authorize(_ caller: Caller, _ access: Access) throws(GRPCStatus) {
    switch access {
    case .open: return
    case .user: try authorize(caller) { (auth, stamp) throws(AuthError) in try auth.checkUser(stamp) }
    case .root: try authorize(caller) { (auth, stamp) throws(AuthError) in try auth.checkRoot(stamp) }
    }
  }

  /// Runs a check that needs the whole state, such as leases and their keys.
  func authorize(
    _ caller: Caller, state check: (borrowing StateMachine, AuthStamp?) throws(AuthError) -> Void
  ) throws(GRPCStatus) {
    guard node.auth.isEnabled else { return }
    let stamp = try stamp(of: caller)
    let failure: AuthError? = node.read { machine in
      do throws(AuthError) {
        try check(machine, stamp)
        return nil
      } catch { return error }
    }
    if let failure { throw EtcdErrors.status(for: failure) }
  }

  /// nil if the caller is not an authenticated user.
  func stamp(of caller: Caller) throws(GRPCStatus) -> AuthStamp? {
    switch caller {
    case .anyone, .nobody: nil
    case .impostor: throw EtcdErrors.invalidAuthToken
    case .user(let stamp): stamp
    }
  }

  /// Throws if permissions have changed since the caller was identified: it may no longer be allowed to see the answer
  /// that was read meanwhile (etcd's `doSerialize`).
  func confirm(_ caller: Caller) throws(GRPCStatus) {
    guard case .user(let stamp) = caller, node.auth.isEnabled, node.auth.state.revision != stamp.revision else {
      return
    }
    throw EtcdErrors.authRevisionOld
  }
}
