import Keyspace
import NIOCore
import Primitives

// Requests to another cluster, written directly from the keyspace's types: the sidecar on etcd sends thousands of operations
// in one transaction. The counterpart of `RequestDecoding` and `TransactionDecoding`.

extension RangeQuery {
  /// etcdserverpb.RangeRequest, for a linearizable read.
  package var wireBuffer: ByteBuffer { ProtobufWriter.write(wireSize, write) }

  fileprivate var wireSize: Int {
    let bounds = [minModRevision, maxModRevision, minCreateRevision, maxCreateRevision]
    return range.wireSize + ProtobufSize.int64(limit) + ProtobufSize.int64(revision)
      + ProtobufSize.varint(sortOrder.wireNumber) + ProtobufSize.varint(sortTarget.wireNumber)
      + ProtobufSize.bool(keysOnly) + ProtobufSize.bool(countOnly) + bounds.reduce(0) { $0 + ProtobufSize.int64($1) }
  }

  fileprivate func write(_ writer: inout ProtobufWriter) {
    writer.int64(13, maxCreateRevision)
    writer.int64(12, minCreateRevision)
    writer.int64(11, maxModRevision)
    writer.int64(10, minModRevision)
    writer.bool(9, countOnly)
    writer.bool(8, keysOnly)
    writer.varint(6, sortTarget.wireNumber)
    writer.varint(5, sortOrder.wireNumber)
    writer.int64(4, revision)
    writer.int64(3, limit)
    range.write(&writer)
  }
}

extension TransactionRequest {
  /// etcdserverpb.TxnRequest.
  package var wireBuffer: ByteBuffer { ProtobufWriter.write(wireSize, write) }

  fileprivate var wireSize: Int {
    var size = 0
    for comparison in comparisons { size += ProtobufSize.message(comparison.wireSize) }
    for operation in success { size += ProtobufSize.message(operation.wireSize) }
    for operation in failure { size += ProtobufSize.message(operation.wireSize) }
    return size
  }

  fileprivate func write(_ writer: inout ProtobufWriter) {
    for operation in failure.reversed() { writer.message(3, operation.write) }
    for operation in success.reversed() { writer.message(2, operation.write) }
    for comparison in comparisons.reversed() { writer.message(1, comparison.write) }
  }
}

extension Operation {
  /// etcdserverpb.RequestOp.
  fileprivate var wireSize: Int {
    switch self {
    case .range(let query): ProtobufSize.message(query.wireSize)
    case .put(let request): ProtobufSize.message(request.wireSize)
    case .delete(let request): ProtobufSize.message(request.wireSize)
    case .transaction(let request): ProtobufSize.message(request.wireSize)
    }
  }

  fileprivate func write(_ writer: inout ProtobufWriter) {
    switch self {
    case .range(let query): writer.message(1, query.write)
    case .put(let request): writer.message(2, request.write)
    case .delete(let request): writer.message(3, request.write)
    case .transaction(let request): writer.message(4, request.write)
    }
  }
}

extension PutRequest {
  /// etcdserverpb.PutRequest. etcd refuses a value or a lease in a request that also asks to keep the old one.
  fileprivate var wireSize: Int {
    ProtobufSize.bytes(key) + (ignoresValue ? 0 : ProtobufSize.bytes(value))
      + (ignoresLease ? 0 : ProtobufSize.int64(lease)) + ProtobufSize.bool(wantsPrevious)
      + ProtobufSize.bool(ignoresValue) + ProtobufSize.bool(ignoresLease)
  }

  fileprivate func write(_ writer: inout ProtobufWriter) {
    writer.bool(6, ignoresLease)
    writer.bool(5, ignoresValue)
    writer.bool(4, wantsPrevious)
    if !ignoresLease { writer.int64(3, lease) }
    if !ignoresValue { writer.bytes(2, value) }
    writer.bytes(1, key)
  }
}

extension DeleteRequest {
  /// etcdserverpb.DeleteRangeRequest.
  fileprivate var wireSize: Int { range.wireSize + ProtobufSize.bool(wantsPrevious) }

  fileprivate func write(_ writer: inout ProtobufWriter) {
    writer.bool(3, wantsPrevious)
    range.write(&writer)
  }
}

extension Comparison {
  /// etcdserverpb.Compare. An operand of zero is omitted, which means the same.
  fileprivate var wireSize: Int {
    let (key, end) = range.wireKeys
    let operand =
      switch target {
      case .version(let number), .createRevision(let number), .modRevision(let number), .lease(let number):
        ProtobufSize.int64(number)
      case .value(let value): ProtobufSize.bytes(value)
      }
    // The tag of field 64 has two bytes.
    return ProtobufSize.varint(result.wireNumber) + ProtobufSize.varint(target.wireNumber) + ProtobufSize.bytes(key)
      + operand + (end.isEmpty ? 0 : ProtobufSize.bytes(end) + 1)
  }

  fileprivate func write(_ writer: inout ProtobufWriter) {
    let (key, end) = range.wireKeys
    writer.bytes(64, end)
    switch target {
    case .version(let version): writer.int64(4, version)
    case .createRevision(let revision): writer.int64(5, revision)
    case .modRevision(let revision): writer.int64(6, revision)
    case .value(let value): writer.bytes(7, value)
    case .lease(let lease): writer.int64(8, lease)
    }
    writer.bytes(3, key)
    writer.varint(2, target.wireNumber)
    writer.varint(1, result.wireNumber)
  }
}

extension KeyRange {
  private static let noEnd: Bytes = [0]

  /// etcd's `key` and `range_end`.
  fileprivate var wireKeys: (key: Bytes, end: Bytes) {
    switch self {
    case .single(let key): (key, Bytes())
    case .halfOpen(let start, let end): (start, end)
    // etcd does not take an empty key.
    case .from(let start): (start.isEmpty ? Self.noEnd : start, Self.noEnd)
    }
  }

  /// Fields 1 and 2 of a request.
  fileprivate var wireSize: Int {
    let (key, end) = wireKeys
    return ProtobufSize.bytes(key) + ProtobufSize.bytes(end)
  }

  fileprivate func write(_ writer: inout ProtobufWriter) {
    let (key, end) = wireKeys
    writer.bytes(2, end)
    writer.bytes(1, key)
  }
}

extension CompareResult {
  fileprivate var wireNumber: UInt64 {
    switch self {
    case .equal: 0
    case .greater: 1
    case .less: 2
    case .notEqual: 3
    }
  }
}

extension CompareTarget {
  fileprivate var wireNumber: UInt64 {
    switch self {
    case .version: 0
    case .createRevision: 1
    case .modRevision: 2
    case .value: 3
    case .lease: 4
    }
  }
}

extension SortOrder {
  fileprivate var wireNumber: UInt64 {
    switch self {
    case .none: 0
    case .ascend: 1
    case .descend: 2
    }
  }
}

extension SortTarget {
  fileprivate var wireNumber: UInt64 {
    switch self {
    case .key: 0
    case .version: 1
    case .create: 2
    case .mod: 3
    case .value: 4
    }
  }
}
