import Keyspace
import Primitives

/// Users, roles, and whether authentication is enabled: etcd's auth store. Replicated through the log.
package struct AuthState: Hashable, Sendable {
  /// The name of the mandatory user, and of the role that has all permissions.
  package static let rootName: Bytes = "root"

  package internal(set) var isEnabled = false
  /// Rises with every change of users and roles, and when authentication is disabled. Permission checks record the
  /// revision at which they were made; a check at an older revision is not accepted later.
  package internal(set) var revision: UInt64 = 1
  /// Sorted by name.
  package internal(set) var users: [AuthUser] = []
  /// Sorted by name.
  package internal(set) var roles: [AuthRole] = []
  /// The permissions of each user, recomputed when one of the user's roles changes.
  private(set) var access: [Bytes: UserAccess] = [:]

  package init() {}

  /// Restores a stored or received state. Throws unless names are sorted.
  init(
    isEnabled: Bool, revision: UInt64, users: [AuthUser], roles: [AuthRole]
  ) throws(DecodingFailure) {
    guard (1...UInt64(Int64.max)).contains(revision) else {
      throw .malformed(offset: 0, "an auth revision of \(revision)")
    }
    guard zip(users, users.dropFirst()).allSatisfy({ $0.name < $1.name }),
      zip(roles, roles.dropFirst()).allSatisfy({ $0.name < $1.name }),
      users.allSatisfy({ user in zip(user.roles, user.roles.dropFirst()).allSatisfy { $0 < $1 } })
    else { throw .malformed(offset: 0, "users or roles out of order") }
    self.isEnabled = isEnabled
    self.revision = revision
    self.users = users
    self.roles = roles
    for user in users { refreshAccess(of: user) }
  }

  package func user(_ name: Bytes) -> AuthUser? { position(of: name, in: users, \.name).found.map { users[$0] } }

  package func role(_ name: Bytes) -> AuthRole? { position(of: name, in: roles, \.name).found.map { roles[$0] } }

  // MARK: Changes of one user or role

  mutating func put(_ user: AuthUser) {
    let place = position(of: user.name, in: users, \.name)
    if let index = place.found { users[index] = user } else { users.insert(user, at: place.next) }
    refreshAccess(of: user)
  }

  mutating func removeUser(_ name: Bytes) {
    users.removeAll { $0.name == name }
    access[name] = nil
  }

  mutating func put(_ role: AuthRole) {
    let place = position(of: role.name, in: roles, \.name)
    if let index = place.found { roles[index] = role } else { roles.insert(role, at: place.next) }
    for user in users where user.has(role.name) { refreshAccess(of: user) }
  }

  mutating func removeRole(_ name: Bytes) {
    roles.removeAll { $0.name == name }
    for user in users where user.has(name) {
      var changed = user
      changed.roles.removeAll { $0 == name }
      put(changed)
    }
  }

  private mutating func refreshAccess(of user: AuthUser) {
    access[user.name] = UserAccess(
      isRoot: user.has(Self.rootName), permissions: user.roles.flatMap { role($0)?.permissions ?? [] })
  }

  private func position<Element>(
    of name: Bytes, in elements: [Element], _ key: KeyPath<Element, Bytes>
  ) -> (found: Int?, next: Int) {
    var low = 0
    var high = elements.count
    while low < high {
      let middle = (low + high) / 2
      if elements[middle][keyPath: key] < name { low = middle + 1 } else { high = middle }
    }
    return (low < elements.count && elements[low][keyPath: key] == name ? low : nil, low)
  }
}

package struct AuthUser: Hashable, Sendable {
  package var name: Bytes
  package var password: StoredPassword
  /// The user authenticates by other means than a password.
  package var isWithoutPassword: Bool
  /// Sorted. A role that no longer exists grants nothing.
  package var roles: [Bytes]

  package init(name: Bytes, password: StoredPassword, isWithoutPassword: Bool = false, roles: [Bytes] = []) {
    self.name = name
    self.password = password
    self.isWithoutPassword = isWithoutPassword
    self.roles = roles
  }

  package func has(_ role: Bytes) -> Bool { roles.contains(role) }
}

/// The stored form of a password: a slow, salted hash, computed by the caller. Never printed.
package struct StoredPassword: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
  /// Empty when no password is accepted.
  package var bytes: [UInt8]

  package init(_ bytes: [UInt8] = []) { self.bytes = bytes }

  package var description: String { "(hidden)" }
  package var customMirror: Mirror { Mirror(self, children: []) }
}

package struct AuthRole: Hashable, Sendable {
  package var name: Bytes
  /// Sorted by key; no two for the same range.
  package var permissions: [AuthPermission]

  package init(name: Bytes, permissions: [AuthPermission] = []) {
    self.name = name
    self.permissions = permissions
  }
}

package struct AuthPermission: Hashable, Sendable {
  /// The numbers are etcd's.
  package enum Kind: UInt8, Hashable, Sendable, CaseIterable {
    case read = 0
    case write = 1
    case readWrite = 2
  }

  package var kind: Kind
  package var key: Bytes
  /// The same as in a range request: empty for one key, one zero byte for all keys from `key` on.
  package var rangeEnd: Bytes

  package init(_ kind: Kind, key: Bytes, rangeEnd: Bytes = Bytes()) {
    self.kind = kind
    self.key = key
    self.rangeEnd = rangeEnd
  }

  package var range: KeyRange { KeyRange(key: key, rangeEnd: rangeEnd) }

  /// etcd's `isValidPermissionRange`: a key, and an end above it if there is one.
  var isSensible: Bool { !key.isEmpty && (rangeEnd.isEmpty || key < rangeEnd || rangeEnd.array == [0]) }
}
