import EtcdAPI
import FoundationEssentials
import NIOCore

// Users, members and the status of a member.
extension EtcdClient {
  public struct Member: Hashable, Sendable {
    public var id: UInt64
    /// Empty until the member has started for the first time.
    public var name: String
    public var peerURLs: [String]
    public var clientURLs: [String]
    public var isLearner: Bool
  }

  public struct MemberStatus: Hashable, Sendable {
    public var header: ResponseHeader
    public var version: String
    /// The size of the backend in bytes.
    public var storedBytes: Int64
    public var usedBytes: Int64
    /// 0 if this member knows no leader.
    public var leaderID: UInt64
    public var raftIndex: UInt64
    public var raftTerm: UInt64
    public var raftAppliedIndex: UInt64
    public var isLearner: Bool
    public var errors: [String]
  }

  public func members(isLinearizable: Bool = true, timeout: Duration? = nil) async throws(EtcdError) -> [Member] {
    var request = EtcdMemberListRequest()
    request.linearizable = isLinearizable
    let answer: EtcdMemberListResponse = try await call(.memberList, request, timeout: timeout)
    return answer.members.map { member in
      Member(
        id: member.id, name: member.name, peerURLs: member.peerUrls, clientURLs: member.clientUrls,
        isLearner: member.isLearner)
    }
  }

  /// The status of the member that the client is connected to.
  public func status(timeout: Duration? = nil) async throws(EtcdError) -> MemberStatus {
    let answer: EtcdStatusResponse = try await call(.status, EtcdStatusRequest(), timeout: timeout)
    return MemberStatus(
      header: ResponseHeader(answer.header), version: answer.version, storedBytes: answer.dbSize,
      usedBytes: answer.dbSizeInUse, leaderID: answer.leader, raftIndex: answer.raftIndex, raftTerm: answer.raftTerm,
      raftAppliedIndex: answer.raftAppliedIndex, isLearner: answer.isLearner, errors: answer.errors)
  }

  public func enableAuthentication(timeout: Duration? = nil) async throws(EtcdError) {
    let _: EtcdAuthEnableResponse = try await call(.authEnable, EtcdAuthEnableRequest(), timeout: timeout)
  }

  public func disableAuthentication(timeout: Duration? = nil) async throws(EtcdError) {
    let _: EtcdAuthDisableResponse = try await call(.authDisable, EtcdAuthDisableRequest(), timeout: timeout)
  }

  public func addUser(_ name: String, password: String, timeout: Duration? = nil) async throws(EtcdError) {
    var request = EtcdAuthUserAddRequest()
    request.name = name
    request.password = password
    let _: EtcdAuthUserAddResponse = try await call(.userAdd, request, timeout: timeout)
  }

  public func addRole(_ name: String, timeout: Duration? = nil) async throws(EtcdError) {
    var request = EtcdAuthRoleAddRequest()
    request.name = name
    let _: EtcdAuthRoleAddResponse = try await call(.roleAdd, request, timeout: timeout)
  }

  public func grantRole(_ role: String, to user: String, timeout: Duration? = nil) async throws(EtcdError) {
    var request = EtcdAuthUserGrantRoleRequest()
    request.user = user
    request.role = role
    let _: EtcdAuthUserGrantRoleResponse = try await call(.userGrantRole, request, timeout: timeout)
  }

  public enum Permission: Hashable, Sendable { case read, write, readAndWrite }

  public func grantPermission(
    _ permission: Permission, on range: KeyRange, to role: String, timeout: Duration? = nil
  ) async throws(EtcdError) {
    var request = EtcdAuthRoleGrantPermissionRequest()
    request.name = role
    switch permission {
    case .read: request.perm.permType = .read
    case .write: request.perm.permType = .write
    case .readAndWrite: request.perm.permType = .readwrite
    }
    request.perm.key = Data(range.key)
    request.perm.rangeEnd = Data(range.rangeEnd)
    let _: EtcdAuthRoleGrantPermissionResponse = try await call(.roleGrantPermission, request, timeout: timeout)
  }

  /// Calls any other unary method. `path` looks like "/etcdserverpb.Cluster/MemberAdd"; the messages are encoded
  /// protobuf.
  /// - Parameter isRepeatable: true if the call may be carried out twice without harm. It is then repeated when its
  ///   answer is lost.
  public func unary(
    _ path: String, _ message: [UInt8], isRepeatable: Bool = false, timeout: Duration? = nil
  ) async throws(EtcdError) -> [UInt8] {
    guard path.hasPrefix("/"), path.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
      throw .configuration("\(path) is not a method's path")
    }
    let answer = try await perform(
      UnaryMethod(path, isRepeatable ? .repeatable : .write), ByteBuffer(bytes: message), timeout: timeout)
    return Array(answer.readableBytesView)
  }
}
