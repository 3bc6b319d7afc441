import EtcdAPI
import EtcdCoding
import FoundationEssentials
import Keyspace
import NIOCore
import Primitives
import SwiftProtobuf

// The protobuf work of one request, by `EtcdCoding` and by the generated messages. The generated side is measured without the
// conversion of its request into the keyspace's types, so the saving is a lower bound.

private let header = AnswerHeader(clusterID: 1 << 60, memberID: 1 << 61, revision: 1_000_000, term: 2)

private func generatedHeader() -> EtcdResponseHeader {
  .with {
    $0.clusterID = header.clusterID
    $0.memberID = header.memberID
    $0.revision = header.revision
    $0.raftTerm = header.term
  }
}

private func wire(_ message: some Message) -> ByteBuffer {
  do { return ByteBuffer(bytes: try message.serializedBytes() as [UInt8]) } catch { preconditionFailure("\(error)") }
}

private func decoded<Decoded: Message>(_ type: Decoded.Type, from buffer: ByteBuffer) throws -> Decoded {
  try Decoded(serializedBytes: [UInt8](buffer.readableBytesView))
}

private func put(_ number: Int) -> EtcdPutRequest {
  .with {
    $0.key = Data(Workload.key(number).array)
    $0.value = Data(Workload.value.array)
  }
}

private func pair(
  _ name: String, _ request: some Message, repeats: Int = 20_000,
  byHand: @escaping @Sendable (ByteBuffer) throws -> ByteBuffer,
  generated: @escaping @Sendable (ByteBuffer) throws -> ByteBuffer
) -> [MicroBenchmark] {
  let bytes = wire(request)
  return [("by hand", byHand), ("generated", generated)].map { way, answer in
    MicroBenchmark(name: "protobuf: \(name), \(way)", operations: repeats) {
      { _ in
        for _ in 0..<repeats {
          do { consume(try answer(bytes)) } catch { preconditionFailure("\(error)") }
        }
      }
    }
  }
}

private func ranges(of count: Int) -> [MicroBenchmark] {
  let records = Workload.keys(0..<count).map {
    KeyRecord(key: $0, value: Workload.value, createRevision: 5, modRevision: 7, version: 2)
  }
  let result = RangeResult(records: records, count: Int64(count), more: false, revision: header.revision)
  let request = EtcdRangeRequest.with { $0.key = put(0).key }
  return pair("a range of \(count)", request, repeats: 20_000 / count) {
    consume(try RangeCall(wire: $0))
    return RangeAnswer(header: header, result: result).wireBuffer
  } generated: {
    consume(try decoded(EtcdRangeRequest.self, from: $0))
    var answer = EtcdRangeResponse()
    answer.header = generatedHeader()
    answer.count = result.count
    for record in records {
      var field = EtcdKeyValue()
      field.key = Data(record.key.array)
      field.value = Data(record.value.array)
      field.createRevision = record.createRevision
      field.modRevision = record.modRevision
      field.version = record.version
      answer.kvs.append(field)
    }
    return wire(answer)
  }
}

private func puts() -> [MicroBenchmark] {
  pair("a put", put(0)) {
    consume(try PutRequest(wire: $0))
    return PutAnswer(header: header, previous: nil).wireBuffer
  } generated: {
    consume(try decoded(EtcdPutRequest.self, from: $0))
    return wire(EtcdPutResponse.with { $0.header = generatedHeader() })
  }
}

/// Only the request.
private func transactions() -> [MicroBenchmark] {
  var request = EtcdTxnRequest()
  request.success = (0..<10).map { number in .with { $0.requestPut = put(number) } }
  return pair("the request of a txn of 10 puts", request) {
    consume(try TransactionCall(wire: $0))
    return $0
  } generated: {
    consume(try decoded(EtcdTxnRequest.self, from: $0))
    return $0
  }
}

// MARK: The client

/// The sidecar on etcd writes its entries in transactions. It encodes the request, and decodes the answer.
private func transactionsOfClient(puts count: Int) -> [MicroBenchmark] {
  let puts = Workload.keys(0..<count).map { PutRequest($0, Workload.value) }
  let request = TransactionRequest(success: puts.map { .put($0) })
  var answer = EtcdTxnResponse()
  answer.header = generatedHeader()
  answer.succeeded = true
  answer.responses = puts.map { _ in .with { $0.responsePut.header.revision = header.revision } }
  return pair("a client's txn of \(count) puts", answer, repeats: 20_000 / count) {
    consume(try TransactionReply(wire: $0))
    return request.wireBuffer
  } generated: {
    consume(try decoded(EtcdTxnResponse.self, from: $0))
    var message = EtcdTxnRequest()
    for put in puts {
      var operation = EtcdRequestOp()
      operation.requestPut = .with {
        $0.key = Data(put.key.array)
        $0.value = Data(put.value.array)
      }
      message.success.append(operation)
    }
    return wire(message)
  }
}

/// The sidecar reads its entries in pages. Only the answer.
private func rangesOfClient(records count: Int) -> [MicroBenchmark] {
  var answer = EtcdRangeResponse()
  answer.header = generatedHeader()
  answer.kvs = (0..<count).map { number in
    .with {
      $0.key = put(number).key
      $0.value = put(number).value
      $0.createRevision = 5
      $0.modRevision = 7
      $0.version = 2
    }
  }
  return pair("a client's range of \(count)", answer, repeats: 20_000 / count) {
    consume(try RangeResult(wire: $0))
    return $0
  } generated: {
    consume(try decoded(EtcdRangeResponse.self, from: $0))
    return $0
  }
}

let codingBenchmarks =
  ranges(of: 1) + ranges(of: 100) + puts() + transactions() + transactionsOfClient(puts: 100)
  + rangesOfClient(records: 100)
