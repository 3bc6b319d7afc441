import EtcdAPI

// Keys and values.
extension EtcdClient {
  /// Reads keys. The read is linearizable unless the request is `isSerializable`.
  ///
  /// - Parameter timeout: the time limit for the whole call; nil for the configuration's `requestTimeout`. The same
  ///   holds for all other calls.
  public func range(_ request: RangeRequest, timeout: Duration? = nil) async throws(EtcdError) -> RangeResponse {
    let answer: EtcdRangeResponse = try await call(
      request.isSerializable ? .serializableRange : .range, EtcdRangeRequest(request), timeout: timeout)
    return RangeResponse(answer)
  }

  public func range(_ range: KeyRange, timeout: Duration? = nil) async throws(EtcdError) -> RangeResponse {
    try await self.range(RangeRequest(range), timeout: timeout)
  }

  /// The current state of a key; nil if it does not exist.
  public func get(_ key: [UInt8], timeout: Duration? = nil) async throws(EtcdError) -> KeyValue? {
    try await range(.key(key), timeout: timeout).keyValues.first
  }

  public func get(_ key: String, timeout: Duration? = nil) async throws(EtcdError) -> KeyValue? {
    try await get(Array(key.utf8), timeout: timeout)
  }

  /// Reads a range of any size, page by page. All pages show the same revision, that of the first page.
  ///
  /// Throws `EtcdError.compacted` if that revision is compacted in the meantime.
  /// - Parameter request: must be sorted by key, ascending; its `limit` is ignored.
  public func pages(
    of request: RangeRequest, pageKeys: Int64 = EtcdClientLimits.pageKeys, timeout: Duration? = nil
  ) -> RangePages {
    RangePages(client: self, request: request, pageKeys: pageKeys, timeout: timeout)
  }

  @discardableResult
  public func put(_ request: PutRequest, timeout: Duration? = nil) async throws(EtcdError) -> PutResponse {
    let answer: EtcdPutResponse = try await call(.put, EtcdPutRequest(request), timeout: timeout)
    return PutResponse(answer)
  }

  @discardableResult
  public func put(
    _ key: [UInt8], _ value: [UInt8], lease: LeaseID? = nil, timeout: Duration? = nil
  ) async throws(EtcdError) -> PutResponse {
    try await put(PutRequest(key, value, lease: lease), timeout: timeout)
  }

  @discardableResult
  public func put(
    _ key: String, _ value: String, lease: LeaseID? = nil, timeout: Duration? = nil
  ) async throws(EtcdError) -> PutResponse {
    try await put(PutRequest(key, value, lease: lease), timeout: timeout)
  }

  @discardableResult
  public func deleteRange(
    _ request: DeleteRangeRequest, timeout: Duration? = nil
  ) async throws(EtcdError) -> DeleteRangeResponse {
    let answer: EtcdDeleteRangeResponse = try await call(
      .deleteRange, EtcdDeleteRangeRequest(request), timeout: timeout)
    return DeleteRangeResponse(answer)
  }

  @discardableResult
  public func delete(_ key: String, timeout: Duration? = nil) async throws(EtcdError) -> DeleteRangeResponse {
    try await deleteRange(DeleteRangeRequest(.key(key)), timeout: timeout)
  }

  /// Carries out a transaction. One that only reads is retried like a read.
  @discardableResult
  public func transaction(
    _ transaction: Transaction, timeout: Duration? = nil
  ) async throws(EtcdError) -> TransactionResponse {
    let method: UnaryMethod = transaction.isReadOnly ? .readOnlyTransaction : .transaction
    let answer: EtcdTxnResponse = try await call(method, EtcdTxnRequest(transaction), timeout: timeout)
    return try TransactionResponse(answer)
  }

  /// Removes the history before a revision, except each key's last state.
  /// - Parameter isPhysical: return only after the space has been freed.
  public func compact(
    _ revision: Int64, isPhysical: Bool = false, timeout: Duration? = nil
  ) async throws(EtcdError) {
    var request = EtcdCompactionRequest()
    request.revision = revision
    request.physical = isPhysical
    let _: EtcdCompactionResponse = try await call(.compact, request, timeout: timeout)
  }
}

extension EtcdClient {
  /// The pages of a range. Each iteration reads them again.
  public struct RangePages: AsyncSequence, Sendable {
    public typealias Element = RangeResponse
    public typealias Failure = EtcdError

    let client: EtcdClient
    let request: RangeRequest
    let pageKeys: Int64
    let timeout: Duration?

    public func makeAsyncIterator() -> AsyncIterator {
      var first = request
      first.limit = pageKeys
      return AsyncIterator(client: client, next: first, timeout: timeout)
    }

    public struct AsyncIterator: AsyncIteratorProtocol {
      let client: EtcdClient
      /// Nil after the last page.
      var next: RangeRequest?
      let timeout: Duration?

      public mutating func next() async throws -> RangeResponse? { try await next(isolation: nil) }

      public mutating func next(
        isolation actor: isolated (any Actor)?
      ) async throws(EtcdError) -> RangeResponse? {
        guard var request = next else { return nil }
        let page: RangeResponse
        do throws(EtcdError) {
          page = try await client.range(request, timeout: timeout)
        } catch {
          next = nil
          throw error
        }
        if page.hasMore, let last = page.keyValues.last {
          if request.revision == 0 { request.revision = page.header.revision }
          request.range.key = last.key + [0]
          next = request
        } else {
          next = nil
        }
        return page
      }
    }
  }
}

extension EtcdClient.Transaction {
  /// Whether the transaction only reads.
  var isReadOnly: Bool {
    (success + failure).allSatisfy { operation in
      switch operation {
      case .range: true
      case .put, .deleteRange: false
      case .transaction(let inner): inner.isReadOnly
      }
    }
  }
}
