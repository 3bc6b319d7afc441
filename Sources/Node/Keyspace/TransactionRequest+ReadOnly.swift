extension TransactionRequest {
  /// Whether both branches contain only ranges, at any depth. Such a transaction needs no log entry.
  package var isReadOnly: Bool { success.allSatisfy(\.isReadOnly) && failure.allSatisfy(\.isReadOnly) }
}

extension Operation {
  fileprivate var isReadOnly: Bool {
    switch self {
    case .range: true
    case .put, .delete: false
    case .transaction(let inner): inner.isReadOnly
    }
  }
}
