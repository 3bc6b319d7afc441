import Keyspace
import NIOCore
import Primitives

// Answers of another cluster to the requests in `RequestEncoding`. If a singular message occurs twice, the last one counts.

extension RangeResult {
  /// etcdserverpb.RangeResponse.
  package init(wire: ByteBuffer) throws(ProtobufError) { self = try RangeAnswerFields(wire: wire).result }
}

/// etcdserverpb.TxnResponse.
package struct TransactionReply: Hashable, Sendable {
  package var result: TransactionResult
  package var revision: Int64

  package init(wire: ByteBuffer) throws(ProtobufError) {
    let fields = try TransactionAnswerFields(wire: wire)
    result = fields.result
    revision = fields.revision
  }
}

/// etcdserverpb.ResponseHeader, of which only the revision is of interest.
private struct HeaderFields: ProtobufFields {
  private(set) var revision: Int64 = 0

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      if tag == .varint(3) { revision = try reader.int64() } else { try reader.skip(tag) }
    }
  }

  static func revision(_ reader: inout ProtobufReader) throws(ProtobufError) -> Int64 {
    var fields = HeaderFields()
    try fields.mergeMessage(&reader)
    return fields.revision
  }
}

/// mvccpb.KeyValue.
private struct KeyValueFields: ProtobufFields {
  private(set) var record = KeyRecord(key: Bytes(), value: Bytes(), createRevision: 0, modRevision: 0, version: 0)

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .bytes(1): record.key = try reader.value()
      case .varint(2): record.createRevision = try reader.int64()
      case .varint(3): record.modRevision = try reader.int64()
      case .varint(4): record.version = try reader.int64()
      case .bytes(5): record.value = try reader.value()
      case .varint(6): record.lease = try reader.int64()
      default: try reader.skip(tag)
      }
    }
  }

  static func record(_ reader: inout ProtobufReader) throws(ProtobufError) -> KeyRecord {
    var fields = KeyValueFields()
    try fields.mergeMessage(&reader)
    return fields.record
  }
}

private struct RangeAnswerFields: ProtobufFields {
  private(set) var result = RangeResult(records: [], count: 0, more: false, revision: 0)

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .bytes(1): result.revision = try HeaderFields.revision(&reader)
      case .bytes(2): result.records.append(try KeyValueFields.record(&reader))
      case .varint(3): result.more = try reader.bool()
      case .varint(4): result.count = try reader.int64()
      default: try reader.skip(tag)
      }
    }
  }
}

/// etcdserverpb.PutResponse.
private struct PutAnswerFields: ProtobufFields {
  private(set) var previous: KeyRecord?

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      if tag == .bytes(2) { previous = try KeyValueFields.record(&reader) } else { try reader.skip(tag) }
    }
  }
}

/// etcdserverpb.DeleteRangeResponse.
private struct DeleteAnswerFields: ProtobufFields {
  private(set) var result = DeleteResult(deleted: 0, previous: [])

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .varint(2): result.deleted = try reader.int64()
      case .bytes(3): result.previous.append(try KeyValueFields.record(&reader))
      default: try reader.skip(tag)
      }
    }
  }
}

private struct TransactionAnswerFields: ProtobufFields {
  private(set) var result = TransactionResult(succeeded: false, results: [])
  private(set) var revision: Int64 = 0

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .bytes(1): revision = try HeaderFields.revision(&reader)
      case .varint(2): result.succeeded = try reader.bool()
      case .bytes(3):
        var fields = OperationAnswerFields()
        try fields.mergeMessage(&reader)
        // Every operation has a response.
        guard let answer = fields.result else { throw .malformedProtobuf }
        result.results.append(answer)
      default: try reader.skip(tag)
      }
    }
  }
}

/// etcdserverpb.ResponseOp.
private struct OperationAnswerFields: ProtobufFields {
  private(set) var result: OperationResult?

  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError) {
    while let tag = try reader.nextTag() {
      switch tag {
      case .bytes(1):
        var fields = RangeAnswerFields()
        try fields.mergeMessage(&reader)
        result = .range(fields.result)
      case .bytes(2):
        var fields = PutAnswerFields()
        try fields.mergeMessage(&reader)
        result = .put(previous: fields.previous)
      case .bytes(3):
        var fields = DeleteAnswerFields()
        try fields.mergeMessage(&reader)
        result = .delete(fields.result)
      case .bytes(4):
        var fields = TransactionAnswerFields()
        try fields.mergeMessage(&reader)
        result = .transaction(fields.result)
      default: try reader.skip(tag)
      }
    }
  }
}
