import Keyspace
import NIOCore
import Primitives

// Requests on the hot path, decoded directly into the keyspace's types. `RequestCheck` has to validate them afterwards.

/// etcdserverpb.RangeRequest.
package struct RangeCall: Hashable, Sendable {
  package var query: RangeQuery
  /// The range may be read from this member's state without a read barrier.
  package var isSerializable: Bool

  package init(wire: ByteBuffer) throws(ProtobufError) { self = try RangeFields(wire: wire).call }

  init(query: RangeQuery, isSerializable: Bool) {
    self.query = query
    self.isSerializable = isSerializable
  }
}

extension PutRequest {
  /// etcdserverpb.PutRequest.
  package init(wire: ByteBuffer) throws(ProtobufError) { self = try PutFields(wire: wire).request }
}

extension DeleteRequest {
  /// etcdserverpb.DeleteRangeRequest.
  package init(wire: ByteBuffer) throws(ProtobufError) { self = try DeleteFields(wire: wire).request }
}

/// etcdserverpb.LeaseKeepAliveRequest.
package struct KeepAliveCall: Hashable, Sendable {
  package var id: LeaseID

  package init(wire: ByteBuffer) throws(ProtobufError) { id = try KeepAliveFields(wire: wire).id }
}

struct KeepAliveFields: ProtobufFields {
  private(set) var id: LeaseID = 0

  init() {}

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .varint(1): id = try reader.int64()
      default: try reader.skip(tag)
      }
    }
  }
}

struct RangeFields: ProtobufFields {
  private var key = Bytes()
  private var rangeEnd = Bytes()
  private var query = RangeQuery(.single(Bytes()))
  private var sortOrder: Int32 = 0
  private var sortTarget: Int32 = 0
  private var isSerializable = false

  init() {}

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .bytes(1): key = try reader.value()
      case .bytes(2): rangeEnd = try reader.value()
      case .varint(3): query.limit = try reader.int64()
      case .varint(4): query.revision = try reader.int64()
      case .varint(5): sortOrder = try reader.choice()
      case .varint(6): sortTarget = try reader.choice()
      case .varint(7): isSerializable = try reader.bool()
      case .varint(8): query.keysOnly = try reader.bool()
      case .varint(9): query.countOnly = try reader.bool()
      case .varint(10): query.minModRevision = try reader.int64()
      case .varint(11): query.maxModRevision = try reader.int64()
      case .varint(12): query.minCreateRevision = try reader.int64()
      case .varint(13): query.maxCreateRevision = try reader.int64()
      default: try reader.skip(tag)
      }
    }
  }

  var call: RangeCall {
    var query = query
    query.range = KeyRange(key: key, rangeEnd: rangeEnd)
    // etcd treats any limit up to 0 as "none". It also does so for a negative revision, but not inside a transaction.
    query.limit = max(query.limit, 0)
    if let order = SortOrder(wire: sortOrder), let target = SortTarget(wire: sortTarget) {
      query.sortOrder = order
      query.sortTarget = target
    } else {
      query.flaw = .unknownSortOption
    }
    return RangeCall(query: query, isSerializable: isSerializable)
  }
}

struct PutFields: ProtobufFields {
  private(set) var request = PutRequest(Bytes(), Bytes())

  init() {}

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .bytes(1): request.key = try reader.value()
      case .bytes(2): request.value = try reader.value()
      case .varint(3): request.lease = try reader.int64()
      case .varint(4): request.wantsPrevious = try reader.bool()
      case .varint(5): request.ignoresValue = try reader.bool()
      case .varint(6): request.ignoresLease = try reader.bool()
      default: try reader.skip(tag)
      }
    }
  }
}

struct DeleteFields: ProtobufFields {
  private var key = Bytes()
  private var rangeEnd = Bytes()
  private var wantsPrevious = false

  init() {}

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .bytes(1): key = try reader.value()
      case .bytes(2): rangeEnd = try reader.value()
      case .varint(3): wantsPrevious = try reader.bool()
      default: try reader.skip(tag)
      }
    }
  }

  var request: DeleteRequest {
    var request = DeleteRequest(KeyRange(key: key, rangeEnd: rangeEnd))
    request.wantsPrevious = wantsPrevious
    return request
  }
}

extension SortOrder {
  fileprivate init?(wire number: Int32) {
    switch number {
    case 0: self = .none
    case 1: self = .ascend
    case 2: self = .descend
    default: return nil
    }
  }
}

extension SortTarget {
  fileprivate init?(wire number: Int32) {
    switch number {
    case 0: self = .key
    case 1: self = .version
    case 2: self = .create
    case 3: self = .mod
    case 4: self = .value
    default: return nil
    }
  }
}

/// Errors in a query that only `RequestCheck` reports, in its own order. They are stored as a negative limit, which a
/// valid query never has.
package enum RequestFlaw: Int64 {
  case unknownSortOption = -1
  /// An operation of a transaction that contains no request.
  case noOperation = -2
}

extension RangeQuery {
  package var flaw: RequestFlaw? {
    get { RequestFlaw(rawValue: limit) }
    set { limit = newValue?.rawValue ?? 0 }
  }
}
