import Keyspace
import Primitives

package enum AuthAccess: Hashable, Sendable {
  case read
  case write
}

// Permission checks like etcd's `IsRangePermitted`. A nil caller is not authenticated. The checks apply only while
// authentication is enabled.

extension AuthState {
  package func check(_ caller: AuthStamp?, _ access: AuthAccess, _ range: KeyRange) throws(AuthError) {
    guard isEnabled else { return }
    guard let caller, caller.revision != 0 else { throw .userEmpty }
    guard caller.revision >= revision else { throw .revisionOld }
    guard let own = self.access[caller.user] else { throw .permissionDenied }
    if own.isRoot { return }
    let allowed = access == .read ? own.readable : own.writable
    guard allowed.covers(range) else { throw .permissionDenied }
  }

  /// For operations that require the root role. As in etcd, the caller's revision does not matter: the current roles
  /// count.
  package func checkRoot(_ caller: AuthStamp?) throws(AuthError) {
    guard isEnabled else { return }
    guard let caller, !caller.user.isEmpty else { throw .userEmpty }
    guard let own = access[caller.user] else { throw .userNotFound }
    guard own.isRoot else { throw .permissionDenied }
  }

  /// For operations that are open to every user.
  package func checkUser(_ caller: AuthStamp?) throws(AuthError) {
    if isEnabled, caller == nil { throw .userEmpty }
  }

  package func isRoot(_ caller: AuthStamp?) -> Bool {
    guard let caller else { return false }
    return access[caller.user]?.isRoot ?? false
  }

  /// Users may read their own record.
  package func checkLook(at user: Bytes, by caller: AuthStamp?) throws(AuthError) {
    do throws(AuthError) { try checkRoot(caller) } catch {
      guard let caller, caller.user == user else { throw error }
    }
  }

  /// Users may read their own roles.
  package func checkLook(atRole role: Bytes, by caller: AuthStamp?) throws(AuthError) {
    do throws(AuthError) { try checkRoot(caller) } catch {
      guard let caller, user(caller.user)?.has(role) ?? false else { throw error }
    }
  }
}

// MARK: Requests

extension StateMachine {
  /// Checks one caller's permissions for a transaction.
  package func check(_ request: TransactionRequest, by caller: AuthStamp?) throws(AuthError) {
    guard auth.isEnabled else { return }
    for comparison in request.comparisons { try auth.check(caller, .read, comparison.range) }
    for operation in request.success { try check(operation, by: caller) }
    for operation in request.failure { try check(operation, by: caller) }
  }

  private func check(_ operation: Operation, by caller: AuthStamp?) throws(AuthError) {
    switch operation {
    case .range(let query): try auth.check(caller, .read, query.range)
    case .put(let put): try check(put, by: caller)
    case .delete(let delete): try check(delete, by: caller)
    case .transaction(let inner): try check(inner, by: caller)
    }
  }

  /// If the caller may not write all keys of a lease, no other key may be attached to it: the caller could not revoke
  /// it.
  func check(_ put: PutRequest, by caller: AuthStamp?) throws(AuthError) {
    try auth.check(caller, .write, .single(put.key))
    if put.lease != 0 { try checkKeys(of: put.lease, .write, by: caller) }
    if put.wantsPrevious { try auth.check(caller, .read, .single(put.key)) }
  }

  func check(_ delete: DeleteRequest, by caller: AuthStamp?) throws(AuthError) {
    try auth.check(caller, .write, delete.range)
    if delete.wantsPrevious { try auth.check(caller, .read, delete.range) }
  }

  /// Checks access to every key of the lease. A lease that is unknown or has no keys is open to everyone.
  package func checkKeys(
    of lease: LeaseID, _ access: AuthAccess, by caller: AuthStamp?
  ) throws(AuthError) {
    guard auth.isEnabled, !auth.isRoot(caller) else { return }
    for key in keys(of: lease) { try auth.check(caller, access, .single(key)) }
  }

  /// The permission error with which to reject the command while authentication is enabled; nil when it is allowed.
  /// Follows etcd's `authApplierV3`, including the checks that later 3.5 releases added: nested transactions, puts
  /// inside transactions, leases and compaction.
  func refusalByUsers(of command: Command) -> AuthError? {
    do throws(AuthError) {
      guard case .authored(let author, let inner) = command else {
        if command.needsAuthor { throw .userEmpty }
        return nil
      }
      switch author {
      case .member: return nil
      case .judged(let revision): if revision < auth.revision { throw .revisionOld }
      case .user(let caller): try check(inner, by: caller)
      }
      return nil
    } catch {
      return error
    }
  }

  private func check(_ command: Command, by caller: AuthStamp) throws(AuthError) {
    switch command {
    case .put(let request): try check(request, by: caller)
    case .delete(let request): try check(request, by: caller)
    case .transaction(let request): try check(request, by: caller)
    case .grantAndTransact(_, let request, let revokes):
      try check(request, by: caller)
      for id in revokes { try checkKeys(of: id, .write, by: caller) }
    case .leaseGrant: try auth.checkUser(caller)
    case .leaseRevoke(let id): try checkKeys(of: id, .write, by: caller)
    case .leaseRenew(let ids): for id in ids { try checkKeys(of: id, .write, by: caller) }
    case .auth(.authenticate): break
    case .deleteUnchanged, .putUnchanged, .compact, .alarm, .auth, .leaseExpire, .member, .clusterVersion, .tick,
      .authored, .lastingKeys:
      try auth.checkRoot(caller)
    }
  }
}

extension Command {
  /// Whether the command needs an author while authentication is enabled. Commands that members propose on their own
  /// need none; the services must prevent clients from proposing them.
  fileprivate var needsAuthor: Bool {
    switch self {
    case .put, .delete, .transaction, .deleteUnchanged, .putUnchanged, .compact, .leaseGrant, .leaseRevoke,
      .leaseRenew, .grantAndTransact, .lastingKeys:
      true
    case .auth(.authenticate): false
    case .auth: true
    case .leaseExpire, .alarm, .member, .clusterVersion, .tick, .authored: false
    }
  }

  /// The command itself, without its author.
  package var bare: Command {
    if case .authored(_, let inner) = self { inner } else { self }
  }
}

extension StateMachine {
  mutating func change(_ command: AuthCommand) throws(CommandError) -> CommandResult {
    do throws(AuthError) { try auth.apply(command) } catch { throw .auth(error) }
    if case .authenticate = command {
      return .authenticated(index: appliedIndex, authRevision: auth.revision, revision: keyspace.revision)
    }
    var writer = ByteWriter(reserving: 64)
    writer.write(command)
    hash.mix(writer.bytes)
    hash.mix(auth.revision)
    return .authChanged(revision: keyspace.revision)
  }
}
