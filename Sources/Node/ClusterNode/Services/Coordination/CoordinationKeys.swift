import EtcdAPI
import FoundationEssentials
import Wire

/// A lock or election is a set of keys `NAME/LEASE` (the lease in hexadecimal), each attached to the lease of its
/// caller. The key with the lowest creation revision holds the lock, or leads.
struct CoordinationKeys {
  let prefix: Data

  init(name: Data) { prefix = name + Data("/".utf8) }

  func own(lease: Int64) -> Data { prefix + Data(String(lease, radix: 16).utf8) }

  /// The first key after all keys with the prefix.
  var end: Data {
    var end = prefix
    // The prefix ends with a slash, so its last byte can be incremented.
    end[end.index(before: end.endIndex)] += 1
    return end
  }

  /// Reads the key that holds the lock, or leads.
  var first: EtcdRangeRequest {
    .with {
      $0.key = prefix
      $0.rangeEnd = end
      $0.limit = 1
      $0.sortTarget = .create
      $0.sortOrder = .ascend
    }
  }

  /// Reads the newest key that was created before `revision`.
  func last(before revision: Int64) -> EtcdRangeRequest {
    .with {
      $0.key = prefix
      $0.rangeEnd = end
      $0.limit = 1
      $0.sortTarget = .create
      $0.sortOrder = .descend
      $0.maxCreateRevision = revision - 1
    }
  }
}

extension EtcdCompare {
  /// Whether a key was created at `revision`; with 0, whether it does not exist.
  static func isCreated(_ key: Data, at revision: Int64) -> EtcdCompare {
    .with {
      $0.key = key
      $0.target = .create
      $0.result = .equal
      $0.createRevision = revision
    }
  }
}

extension EtcdRequestOp {
  static func put(_ key: Data, _ value: Data, lease: Int64) -> EtcdRequestOp {
    .with {
      $0.requestPut.key = key
      $0.requestPut.value = value
      $0.requestPut.lease = lease
    }
  }

  static func range(_ request: EtcdRangeRequest) -> EtcdRequestOp { .with { $0.requestRange = request } }

  static func delete(_ key: Data) -> EtcdRequestOp { .with { $0.requestDeleteRange.key = key } }
}

/// Errors of etcd's lock and election services: plain texts with the code Unknown.
enum CoordinationErrors {
  static let sessionExpired = GRPCStatus(.unknown, "mutex: session is expired")
  static let notLeader = GRPCStatus(.unknown, "election: not leader")
  static let noLeader = GRPCStatus(.unknown, "election: no leader")
  static let leaderMissing = GRPCStatus(.unknown, "\"leader\" field must be provided")

  /// The error of an inner call. Its text stays; the code is lost, as in etcd's inner client.
  static func inner(_ status: GRPCStatus) -> GRPCStatus { GRPCStatus(.unknown, status.message) }
}
