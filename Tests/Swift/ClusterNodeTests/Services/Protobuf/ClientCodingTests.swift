import ClusterNode
import EtcdAPI
import EtcdCoding
import Keyspace
import NIOCore
import Primitives
import Testing

import enum Keyspace.Operation

/// Requests to other clusters and their answers, compared with the generated messages and with the server's own coding.
@Suite struct ClientCodingTests {
  @Test("The generated messages read encoded requests as they were meant")
  func requests() throws {
    var messages = RandomMessages(random: SeededGenerator(seed: 21))
    for _ in 0..<3_000 {
      let request = try TransactionCall(wire: messages.message(.transaction)).request
      #expect(TransactionRequest(try EtcdTxnRequest(wire: request.wireBuffer)) == request.asSent)
      let query = try RangeCall(wire: messages.message(.range)).query
      #expect(RangeQuery(try EtcdRangeRequest(wire: query.asSent.wireBuffer)) == query.asSent)
    }
  }

  @Test("Decoded answers are those that the server has encoded")
  func answers() throws {
    var messages = RandomMessages(random: SeededGenerator(seed: 22))
    for _ in 0..<3_000 {
      let header = AnswerHeader(
        clusterID: 1, memberID: 2, revision: Int64.random(in: 1...300, using: &messages.random), term: 3)
      var range = messages.rangeResult()
      range.revision = header.revision
      #expect(try RangeResult(wire: RangeAnswer(header: header, result: range).wireBuffer) == range)
      let bytes = TransactionAnswer(header: header, result: messages.transactionResult()).wireBuffer
      let reply = try TransactionReply(wire: bytes)
      #expect(reply.revision == header.revision)
      #expect(TransactionAnswer(header: header, result: reply.result).wireBuffer == bytes)
    }
  }
}

// Requests that are not valid do not keep what makes them so.

extension TransactionRequest {
  fileprivate var asSent: TransactionRequest {
    TransactionRequest(
      comparisons: comparisons.map { Comparison($0.range.asSent, $0.result, $0.target) },
      success: success.map(\.asSent), failure: failure.map(\.asSent))
  }
}

extension Operation {
  fileprivate var asSent: Operation {
    switch self {
    case .range(let query): return .range(query.asSent)
    case .put(var put):
      if put.ignoresValue { put.value = Bytes() }
      if put.ignoresLease { put.lease = 0 }
      return .put(put)
    case .delete(var request):
      request.range = request.range.asSent
      return .delete(request)
    case .transaction(let request): return .transaction(request.asSent)
    }
  }
}

extension RangeQuery {
  fileprivate var asSent: RangeQuery {
    var query = self
    query.range = range.asSent
    query.limit = max(0, limit)
    return query
  }
}

extension KeyRange {
  /// etcd does not take an empty key.
  fileprivate var asSent: KeyRange { self == .from(Bytes()) ? .from([0]) : self }
}
