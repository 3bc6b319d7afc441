import Primitives

/// The keys that a request addresses, as in etcd's `key` and `range_end`.
package enum KeyRange: Hashable, Sendable {
  /// `range_end` empty: one key.
  case single(Bytes)
  /// `[start, end)`.
  case halfOpen(start: Bytes, end: Bytes)
  /// `range_end` is one zero byte: every key from `start` on.
  case from(Bytes)

  package init(key: Bytes, rangeEnd: Bytes) {
    if rangeEnd.isEmpty {
      self = .single(key)
    } else if rangeEnd.array == [0] {
      self = .from(key)
    } else {
      self = .halfOpen(start: key, end: rangeEnd)
    }
  }

  package static func prefix(_ prefix: Bytes) -> KeyRange {
    guard let end = prefix.prefixEnd else { return .from(prefix) }
    return .halfOpen(start: prefix, end: end)
  }

  package func contains(_ key: Bytes) -> Bool {
    switch self {
    case .single(let only): key == only
    case .halfOpen(let start, let end): start <= key && key < end
    case .from(let start): start <= key
    }
  }
}

/// One key's state at one revision: etcd's `mvccpb.KeyValue`.
package struct KeyRecord: Hashable, Sendable {
  package var key: Bytes
  package var value: Bytes
  package var createRevision: Int64
  package var modRevision: Int64
  package var version: Int64
  package var lease: LeaseID

  package init(
    key: Bytes, value: Bytes, createRevision: Int64, modRevision: Int64, version: Int64, lease: LeaseID = 0
  ) {
    self.key = key
    self.value = value
    self.createRevision = createRevision
    self.modRevision = modRevision
    self.version = version
    self.lease = lease
  }
}

package enum SortTarget: Hashable, Sendable { case key, version, create, mod, value }
package enum SortOrder: Hashable, Sendable { case none, ascend, descend }

/// etcd's `RangeRequest` without its transport. The caller decides between linearizable and serializable reads.
package struct RangeQuery: Hashable, Sendable {
  package var range: KeyRange
  /// 0: the current revision.
  package var revision: Int64 = 0
  /// 0: no limit.
  package var limit: Int64 = 0
  package var sortTarget: SortTarget = .key
  package var sortOrder: SortOrder = .none
  package var keysOnly = false
  package var countOnly = false
  package var minModRevision: Int64 = 0
  package var maxModRevision: Int64 = 0
  package var minCreateRevision: Int64 = 0
  package var maxCreateRevision: Int64 = 0

  package init(_ range: KeyRange, revision: Int64 = 0, limit: Int64 = 0) {
    self.range = range
    self.revision = revision
    self.limit = limit
  }
}

package struct RangeResult: Hashable, Sendable {
  package var records: [KeyRecord]
  /// Keys in the range, regardless of `limit` and the revision filters, as etcd counts them.
  package var count: Int64
  package var more: Bool
  /// The keyspace's revision when the range was read, for the response header.
  package var revision: Int64

  package init(records: [KeyRecord], count: Int64, more: Bool, revision: Int64) {
    self.records = records
    self.count = count
    self.more = more
    self.revision = revision
  }
}

package struct PutRequest: Hashable, Sendable {
  package var key: Bytes
  package var value: Bytes
  package var lease: LeaseID = 0
  package var wantsPrevious = false
  package var ignoresValue = false
  package var ignoresLease = false

  package init(_ key: Bytes, _ value: Bytes, lease: LeaseID = 0) {
    self.key = key
    self.value = value
    self.lease = lease
  }
}

package struct DeleteRequest: Hashable, Sendable {
  package var range: KeyRange
  package var wantsPrevious = false

  package init(_ range: KeyRange) { self.range = range }
}

/// Deletes keys in bulk, each only if it has not changed since it was read. Equivalent to one transaction per key that
/// compares its mod revision, except that all deletions share one revision.
package struct DeleteUnchangedRequest: Hashable, Sendable {
  package struct Item: Hashable, Sendable {
    package var key: Bytes
    package var modRevision: Int64

    package init(_ key: Bytes, modRevision: Int64) {
      self.key = key
      self.modRevision = modRevision
    }
  }

  /// Conditions for the whole request: if one fails, nothing is deleted.
  package var comparisons: [Comparison]
  package var items: [Item]

  package init(comparisons: [Comparison] = [], items: [Item]) {
    self.comparisons = comparisons
    self.items = items
  }
}

/// Writes keys in bulk, each only if it has not changed since it was read and another key, if one is named, is absent.
/// Equivalent to one transaction per key that compares both, except that all writes share one revision. The written keys
/// have no lease.
package struct PutUnchangedRequest: Hashable, Sendable {
  package struct Item: Hashable, Sendable {
    package var key: Bytes
    package var modRevision: Int64
    package var value: Bytes
    /// Empty for no such condition.
    package var absentKey: Bytes

    package init(_ key: Bytes, modRevision: Int64, value: Bytes, absentKey: Bytes = Bytes()) {
      self.key = key
      self.modRevision = modRevision
      self.value = value
      self.absentKey = absentKey
    }
  }

  /// Conditions for the whole request: if one fails, nothing is written.
  package var comparisons: [Comparison]
  package var items: [Item]

  package init(comparisons: [Comparison] = [], items: [Item]) {
    self.comparisons = comparisons
    self.items = items
  }
}

package enum CompareResult: Hashable, Sendable { case equal, greater, less, notEqual }

package enum CompareTarget: Hashable, Sendable {
  case version(Int64)
  case createRevision(Int64)
  case modRevision(Int64)
  case value(Bytes)
  case lease(LeaseID)
}

/// Holds when every key of the range satisfies it. An absent single key compares as all zeros, except that a value
/// comparison with an absent key is false (etcd's applyCompare).
package struct Comparison: Hashable, Sendable {
  package var range: KeyRange
  package var target: CompareTarget
  package var result: CompareResult

  package init(_ range: KeyRange, _ result: CompareResult, _ target: CompareTarget) {
    self.range = range
    self.result = result
    self.target = target
  }
}

package enum Operation: Hashable, Sendable {
  indirect case range(RangeQuery)
  case put(PutRequest)
  case delete(DeleteRequest)
  indirect case transaction(TransactionRequest)
}

package struct TransactionRequest: Hashable, Sendable {
  package var comparisons: [Comparison]
  package var success: [Operation]
  package var failure: [Operation]

  package init(comparisons: [Comparison] = [], success: [Operation] = [], failure: [Operation] = []) {
    self.comparisons = comparisons
    self.success = success
    self.failure = failure
  }
}

package struct DeleteResult: Hashable, Sendable {
  package var deleted: Int64
  /// Empty unless asked for.
  package var previous: [KeyRecord]

  package init(deleted: Int64, previous: [KeyRecord]) {
    self.deleted = deleted
    self.previous = previous
  }
}

package enum OperationResult: Hashable, Sendable {
  case range(RangeResult)
  /// The previous record only when it was asked for and existed.
  case put(previous: KeyRecord?)
  case delete(DeleteResult)
  indirect case transaction(TransactionResult)
}

package struct TransactionResult: Hashable, Sendable {
  package var succeeded: Bool
  package var results: [OperationResult]

  package init(succeeded: Bool, results: [OperationResult]) {
    self.succeeded = succeeded
    self.results = results
  }
}

/// Errors of the keyspace. The texts that etcd's clients match are defined in `ClusterNode`.
package enum KeyspaceError: Error, Hashable, Sendable {
  case compacted(compactRevision: Int64)
  case futureRevision
  /// A put with `ignoresValue` or `ignoresLease` on a key that does not exist.
  case keyNotFound
  case leaseNotFound
}

/// The cause of a deletion. etcd's clients see a plain DELETE in every case.
package enum DeletionCause: UInt8, Hashable, Sendable {
  case deleted = 0
  case leaseExpired = 1
  case leaseRevoked = 2
}

/// One change of one key, as sent to watchers.
package struct KeyspaceEvent: Hashable, Sendable {
  package enum Kind: Hashable, Sendable {
    case put
    case delete(DeletionCause)
  }

  package var kind: Kind
  /// For a delete only `key` and `modRevision` are set.
  package var record: KeyRecord
  /// The key's lease before a change that was just made; 0 for none.
  package var previousLease: LeaseID
  /// The record before the change. Nil when the key did not exist, when the key is not in `keysWithPrevious`, or, in
  /// events read from history, when the earlier revision has been compacted.
  package var previous: KeyRecord?
}

// In an extension, so that the struct also has the initializer of its members. Puts use that one, which builds an event
// without copying it.
extension KeyspaceEvent {
  /// - Parameter previousLease: used when `previous` is nil.
  package init(kind: Kind, record: KeyRecord, previous: KeyRecord?, previousLease: LeaseID = 0) {
    self.init(kind: kind, record: record, previousLease: previous?.lease ?? previousLease, previous: previous)
  }
}
