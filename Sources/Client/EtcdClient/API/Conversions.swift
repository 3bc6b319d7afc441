import EtcdAPI
import FoundationEssentials

// Converts between the public types and protobuf messages. Members of newer or older releases may omit or add fields.
// Messages that cannot be converted throw a typed error.

extension EtcdClient.ResponseHeader {
  init(_ wire: EtcdResponseHeader) {
    self.init(
      clusterID: wire.clusterID, memberID: wire.memberID, revision: wire.revision, raftTerm: wire.raftTerm)
  }
}

extension EtcdClient.KeyValue {
  init(_ wire: EtcdKeyValue) {
    self.init(
      key: Array(wire.key), value: Array(wire.value), createRevision: wire.createRevision,
      modRevision: wire.modRevision, version: wire.version,
      lease: wire.lease == 0 ? nil : EtcdClient.LeaseID(rawValue: wire.lease))
  }
}

// MARK: Requests

extension EtcdRangeRequest {
  init(_ request: EtcdClient.RangeRequest) {
    self.init()
    key = Data(request.range.key)
    rangeEnd = Data(request.range.rangeEnd)
    limit = request.limit
    revision = request.revision
    serializable = request.isSerializable
    keysOnly = request.keysOnly
    countOnly = request.countOnly
    minModRevision = request.minModRevision
    maxModRevision = request.maxModRevision
    minCreateRevision = request.minCreateRevision
    maxCreateRevision = request.maxCreateRevision
    guard let sort = request.sort else { return }
    sortOrder = sort.isDescending ? .descend : .ascend
    switch sort.target {
    case .key: sortTarget = .key
    case .version: sortTarget = .version
    case .createRevision: sortTarget = .create
    case .modRevision: sortTarget = .mod
    case .value: sortTarget = .value
    }
  }
}

extension EtcdPutRequest {
  init(_ request: EtcdClient.PutRequest) {
    self.init()
    key = Data(request.key)
    // etcd refuses a value or a lease in a request that also asks to keep the old one.
    value = request.keepsValue ? Data() : Data(request.value)
    lease = request.keepsLease ? 0 : request.lease?.rawValue ?? 0
    prevKv = request.returnsPrevious
    ignoreValue = request.keepsValue
    ignoreLease = request.keepsLease
  }
}

extension EtcdDeleteRangeRequest {
  init(_ request: EtcdClient.DeleteRangeRequest) {
    self.init()
    key = Data(request.range.key)
    rangeEnd = Data(request.range.rangeEnd)
    prevKv = request.returnsPrevious
  }
}

extension EtcdTxnRequest {
  init(_ transaction: EtcdClient.Transaction) {
    self.init()
    compare = transaction.conditions.map { EtcdCompare($0) }
    success = transaction.success.map { EtcdRequestOp($0) }
    failure = transaction.failure.map { EtcdRequestOp($0) }
  }
}

extension EtcdCompare {
  init(_ condition: EtcdClient.Condition) {
    self.init()
    key = Data(condition.range.key)
    rangeEnd = Data(condition.range.rangeEnd)
    switch condition.relation {
    case .equal: result = .equal
    case .notEqual: result = .notEqual
    case .less: result = .less
    case .greater: result = .greater
    }
    switch condition.property {
    case .version(let version):
      target = .version
      self.version = version
    case .createRevision(let revision):
      target = .create
      createRevision = revision
    case .modRevision(let revision):
      target = .mod
      modRevision = revision
    case .value(let bytes):
      target = .value
      value = Data(bytes)
    case .lease(let id):
      target = .lease
      lease = id?.rawValue ?? 0
    }
  }
}

extension EtcdRequestOp {
  init(_ operation: EtcdClient.Operation) {
    self.init()
    switch operation {
    case .range(let request): requestRange = EtcdRangeRequest(request)
    case .put(let request): requestPut = EtcdPutRequest(request)
    case .deleteRange(let request): requestDeleteRange = EtcdDeleteRangeRequest(request)
    case .transaction(let transaction): requestTxn = EtcdTxnRequest(transaction)
    }
  }
}

// MARK: Responses

extension EtcdClient.RangeResponse {
  init(_ wire: EtcdRangeResponse) {
    self.init(
      header: EtcdClient.ResponseHeader(wire.header), keyValues: wire.kvs.map { EtcdClient.KeyValue($0) },
      hasMore: wire.more, count: wire.count)
  }
}

extension EtcdClient.PutResponse {
  init(_ wire: EtcdPutResponse) {
    self.init(
      header: EtcdClient.ResponseHeader(wire.header),
      previous: wire.hasPrevKv ? EtcdClient.KeyValue(wire.prevKv) : nil)
  }
}

extension EtcdClient.DeleteRangeResponse {
  init(_ wire: EtcdDeleteRangeResponse) {
    self.init(
      header: EtcdClient.ResponseHeader(wire.header), deleted: wire.deleted,
      previous: wire.prevKvs.map { EtcdClient.KeyValue($0) })
  }
}

extension EtcdClient.TransactionResponse {
  init(_ wire: EtcdTxnResponse) throws(EtcdError) {
    var responses: [EtcdClient.OperationResponse] = []
    for operation in wire.responses {
      switch operation.response {
      case .responseRange(let answer): responses.append(.range(EtcdClient.RangeResponse(answer)))
      case .responsePut(let answer): responses.append(.put(EtcdClient.PutResponse(answer)))
      case .responseDeleteRange(let answer): responses.append(.deleteRange(EtcdClient.DeleteRangeResponse(answer)))
      case .responseTxn(let answer): responses.append(.transaction(try EtcdClient.TransactionResponse(answer)))
      case nil: throw .badAnswer("an operation of a transaction without its response")
      }
    }
    self.init(
      header: EtcdClient.ResponseHeader(wire.header), succeeded: wire.succeeded, responses: responses)
  }
}

extension EtcdClient.WatchEvent {
  init(_ wire: EtcdEvent) {
    let cause: EtcdClient.WatchEvent.DeletionCause? =
      switch wire.deletionCause {
      case .deleted: .deleted
      case .expired: .expired
      case .revoked: .revoked
      case .untold, .UNRECOGNIZED: nil
      }
    self.init(
      kind: wire.type == .put ? .put : .delete(cause), keyValue: EtcdClient.KeyValue(wire.kv),
      previous: wire.hasPrevKv ? EtcdClient.KeyValue(wire.prevKv) : nil)
  }
}
