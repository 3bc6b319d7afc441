// The approximate sizes of requests in the log, to limit the size of an entry.

extension PutRequest {
  package var approximateBytes: Int { key.count + value.count + 24 }
}

extension DeleteUnchangedRequest {
  package var approximateBytes: Int {
    items.reduce(comparisons.reduce(16) { $0 + $1.approximateBytes }) { $0 + $1.key.count + 8 }
  }
}

extension PutUnchangedRequest {
  package var approximateBytes: Int {
    items.reduce(comparisons.reduce(16) { $0 + $1.approximateBytes }) { $0 + $1.approximateBytes }
  }
}

extension PutUnchangedRequest.Item {
  package var approximateBytes: Int { key.count + value.count + absentKey.count + 12 }
}

extension TransactionRequest {
  /// Includes the leases that are granted and revoked with the request.
  package func approximateBytes(granting grants: Int, revoking revokes: Int) -> Int {
    grants * 16 + approximateBytes + revokes * 9
  }

  package var approximateBytes: Int {
    comparisons.reduce(16) { $0 + $1.approximateBytes } + success.reduce(0) { $0 + $1.approximateBytes }
      + failure.reduce(0) { $0 + $1.approximateBytes }
  }
}

extension Comparison {
  package var approximateBytes: Int {
    if case .value(let value) = target { range.approximateBytes + value.count } else { range.approximateBytes + 16 }
  }
}

extension KeyRange {
  package var approximateBytes: Int {
    switch self {
    case .single(let key), .from(let key): key.count + 8
    case .halfOpen(let start, let end): start.count + end.count + 8
    }
  }
}

extension Operation {
  package var approximateBytes: Int {
    switch self {
    case .range(let query): query.range.approximateBytes + 48
    case .put(let put): put.approximateBytes
    case .delete(let request): request.range.approximateBytes
    case .transaction(let request): request.approximateBytes
    }
  }
}
