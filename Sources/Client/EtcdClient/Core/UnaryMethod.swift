/// A method of the server, and whether it may be repeated when its answer is lost.
package struct UnaryMethod: Sendable {
  package enum Repetition: Sendable {
    /// Changes nothing.
    case read
    /// Has the same effect if it is carried out twice.
    case repeatable
    /// Must not be carried out twice.
    case write
  }

  var path: String
  var repetition: Repetition
  /// A member without a leader must refuse the call at once instead of letting it wait.
  var needsLeader: Bool

  init(_ path: String, _ repetition: Repetition, needsLeader: Bool = true) {
    self.path = path
    self.repetition = repetition
    self.needsLeader = needsLeader
  }

  private static func etcd(_ path: String, _ repetition: Repetition, needsLeader: Bool = true) -> UnaryMethod {
    UnaryMethod("/etcdserverpb." + path, repetition, needsLeader: needsLeader)
  }

  package static let range = etcd("KV/Range", .read)
  static let serializableRange = etcd("KV/Range", .read, needsLeader: false)
  static let put = etcd("KV/Put", .write)
  static let deleteRange = etcd("KV/DeleteRange", .write)
  package static let transaction = etcd("KV/Txn", .write)
  package static let readOnlyTransaction = etcd("KV/Txn", .read)
  static let compact = etcd("KV/Compact", .write)
  static let leaseGrant = etcd("Lease/LeaseGrant", .write)
  static let leaseRevoke = etcd("Lease/LeaseRevoke", .repeatable)
  static let leaseTimeToLive = etcd("Lease/LeaseTimeToLive", .read)
  static let leases = etcd("Lease/LeaseLeases", .read)
  /// A stream that is used for a single message.
  static let leaseKeepAlive = etcd("Lease/LeaseKeepAlive", .repeatable)
  static let memberList = etcd("Cluster/MemberList", .read, needsLeader: false)
  static let status = etcd("Maintenance/Status", .read, needsLeader: false)
  static let authenticate = etcd("Auth/Authenticate", .read)
  static let authEnable = etcd("Auth/AuthEnable", .write)
  static let authDisable = etcd("Auth/AuthDisable", .write)
  static let userAdd = etcd("Auth/UserAdd", .write)
  static let userGrantRole = etcd("Auth/UserGrantRole", .write)
  static let roleAdd = etcd("Auth/RoleAdd", .write)
  static let roleGrantPermission = etcd("Auth/RoleGrantPermission", .write)

  static let watchPath = "/etcdserverpb.Watch/Watch"
  static let keepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive"
}
