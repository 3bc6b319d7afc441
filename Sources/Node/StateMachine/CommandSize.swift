import Keyspace

extension Command {
  /// The approximate size of the command in the log, to limit the backlog and the size of an entry. Not the exact
  /// encoded size.
  package var approximateBytes: Int {
    switch self {
    case .put(let put): put.approximateBytes
    case .delete(let request): request.range.approximateBytes + 24
    case .transaction(let request): request.approximateBytes
    case .deleteUnchanged(let request): request.approximateBytes
    case .putUnchanged(let request): request.approximateBytes
    case .grantAndTransact(let grants, let request, let revokes):
      request.approximateBytes(granting: grants.count, revoking: revokes.count)
    case .leaseRenew(let ids), .leaseExpire(let ids): 16 + ids.count * 9
    case .member(let change): change.approximateBytes
    case .auth(let command): command.approximateBytes
    case .authored(let author, let inner): author.approximateBytes + inner.approximateBytes
    case .lastingKeys(let prefix): 8 + prefix.count
    case .compact, .leaseGrant, .leaseRevoke, .alarm, .clusterVersion, .tick: 24
    }
  }
}

extension AuthCommand {
  fileprivate var approximateBytes: Int {
    switch self {
    case .enable, .disable: 16
    case .authenticate(let user, _, let prefix): 24 + user.count + prefix.count
    case .addUser(let user): 24 + user.name.count + user.password.bytes.count
    case .deleteUser(let name), .addRole(let name), .deleteRole(let name): 16 + name.count
    case .changePassword(let user, let password): 16 + user.count + password.bytes.count
    case .grantRole(let user, let role), .revokeRole(let user, let role): 16 + user.count + role.count
    case .grantPermission(let role, let permission):
      16 + role.count + permission.key.count + permission.rangeEnd.count
    case .revokePermission(let role, let key, let rangeEnd): 16 + role.count + key.count + rangeEnd.count
    }
  }
}

extension Author {
  fileprivate var approximateBytes: Int {
    if case .user(let stamp) = self { stamp.user.count + 8 } else { 8 }
  }
}

extension MemberChange {
  fileprivate var approximateBytes: Int {
    switch self {
    case .add(let member): member.peerURLs.reduce(24) { $0 + $1.utf8.count + 2 }
    case .remove, .promote: 16
    case .update(_, let urls): urls.reduce(16) { $0 + $1.utf8.count + 2 }
    case .publish(_, let name, let urls): urls.reduce(16 + name.utf8.count) { $0 + $1.utf8.count + 2 }
    }
  }
}
