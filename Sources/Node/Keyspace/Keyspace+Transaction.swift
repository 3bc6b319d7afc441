import Primitives

/// The branch that a transaction takes, and the branches of the transactions nested in it, in order. All are chosen on
/// the state before the outermost transaction, as in etcd (its `compareToPath`). The flags summarize the operations on
/// the path, so that a transaction with nothing but puts is not walked again.
private struct ChosenPath {
  var succeeded: Bool
  var nested: [ChosenPath] = []
  /// The transaction has conditions that `Keyspace.check` must verify before it runs.
  var hasConditions = false
  var hasDeletions = false
  /// A put takes its value or its lease from its key's current record.
  var buildsOnRecords = false

  /// Such a put may find its record missing, because an earlier operation deleted it.
  var mayFailMidway: Bool { hasDeletions && buildsOnRecords }

  mutating func note(_ operation: Operation) {
    switch operation {
    case .put(let put):
      let buildsOnRecord = put.ignoresValue || put.ignoresLease
      buildsOnRecords = buildsOnRecords || buildsOnRecord
      hasConditions = hasConditions || buildsOnRecord || put.lease != 0
    case .delete: hasDeletions = true
    case .range(let query): if query.revision != 0 { hasConditions = true }
    case .transaction: break
    }
  }

  mutating func append(_ path: ChosenPath) {
    nested.append(path)
    hasConditions = hasConditions || path.hasConditions
    hasDeletions = hasDeletions || path.hasDeletions
    buildsOnRecords = buildsOnRecords || path.buildsOnRecords
  }
}

extension TransactionRequest {
  fileprivate func operations(on path: ChosenPath) -> [Operation] { path.succeeded ? success : failure }

  /// Calls `body` with the operations that will run, in order, including nested ones.
  fileprivate func forEachOperation(
    on path: ChosenPath, _ body: (Operation) throws(KeyspaceError) -> Void
  ) throws(KeyspaceError) {
    var nested = path.nested.makeIterator()
    for operation in operations(on: path) {
      if case .transaction(let request) = operation {
        guard let path = nested.next() else { preconditionFailure("a nested transaction without a path") }
        try request.forEachOperation(on: path, body)
      } else {
        try body(operation)
      }
    }
  }
}

extension Keyspace {
  /// Checks the transaction's preconditions (revisions of its ranges, keys of `ignoresValue` puts, leases of its puts),
  /// then runs the branch chosen by its comparisons. Later operations see earlier ones, and all changes get one new
  /// main revision. Appends its events in order. Changes nothing when it throws.
  ///
  /// etcd's API rejects a transaction that puts a key twice, or puts and deletes it. The service checks that; here such
  /// a transaction runs in order.
  package mutating func transact(
    _ request: TransactionRequest, leaseExists: (LeaseID) -> Bool, events: inout [KeyspaceEvent]
  ) throws(KeyspaceError) -> TransactionResult {
    let path = choosePath(of: request)
    if path.hasConditions { try check(request, on: path, leaseExists: leaseExists) }
    var change = nextChange
    guard path.mayFailMidway else {
      let result = try run(request, on: path, at: &change, events: &events)
      commit(change)
      return result
    }
    let before = self
    let eventCount = events.count
    do throws(KeyspaceError) {
      let result = try run(request, on: path, at: &change, events: &events)
      commit(change)
      return result
    } catch {
      self = before
      events.removeSubrange(eventCount...)
      throw error
    }
  }

  private func choosePath(of request: TransactionRequest) -> ChosenPath {
    var path = ChosenPath(succeeded: holds(request.comparisons))
    for operation in request.operations(on: path) {
      if case .transaction(let nested) = operation { path.append(choosePath(of: nested)) } else { path.note(operation) }
    }
    return path
  }

  /// Uses etcd's order: first all checks of puts, then the revisions of ranges.
  private func check(
    _ request: TransactionRequest, on path: ChosenPath, leaseExists: (LeaseID) -> Bool
  ) throws(KeyspaceError) {
    try request.forEachOperation(on: path) { operation throws(KeyspaceError) in
      guard case .put(let put) = operation else { return }
      if put.ignoresValue || put.ignoresLease, currentRecord(put.key) == nil { throw .keyNotFound }
      if put.lease != 0, !leaseExists(put.lease) { throw .leaseNotFound }
    }
    try request.forEachOperation(on: path) { operation throws(KeyspaceError) in
      guard case .range(let query) = operation, query.revision != 0 else { return }
      if query.revision > revision { throw .futureRevision }
      if query.revision < compactedRevision { throw .compacted(compactRevision: compactRevision) }
    }
  }

  private mutating func run(
    _ request: TransactionRequest, on path: ChosenPath, at change: inout Revision, events: inout [KeyspaceEvent]
  ) throws(KeyspaceError) -> TransactionResult {
    var nested = path.nested.makeIterator()
    var results: [OperationResult] = []
    let operations = request.operations(on: path)
    results.reserveCapacity(operations.count)
    for operation in operations {
      switch operation {
      case .range(let query):
        let current = change.sub > 0 ? change.main : revision
        results.append(.range(try range(query, asOf: current)))
      case .put(let put):
        results.append(.put(previous: try apply(put, at: &change, events: &events)))
      case .delete(let delete):
        results.append(.delete(apply(delete, at: &change, events: &events)))
      case .transaction(let request):
        guard let path = nested.next() else { preconditionFailure("a nested transaction without a path") }
        results.append(.transaction(try run(request, on: path, at: &change, events: &events)))
      }
    }
    return TransactionResult(succeeded: path.succeeded, results: results)
  }
}

extension Keyspace {
  /// With a closure: passing the method as a value would copy the keyspace.
  func holds(_ comparisons: [Comparison]) -> Bool { comparisons.allSatisfy { holds($0) } }

  /// Whether every key of the range satisfies the comparison now. See `Comparison` for a range without keys.
  private func holds(_ comparison: Comparison) -> Bool {
    var anyKey = false
    var allHold = true
    index.forEach(in: comparison.range) { _, history in
      guard history.isAlive else { return true }
      anyKey = true
      // Compare with the index where possible, without reading the record.
      switch comparison.target {
      case .modRevision(let wanted): allHold = comparison.holds(history.latest.main, wanted)
      case .createRevision(let wanted) where history.life.isKnown:
        allHold = comparison.holds(history.life.createRevision, wanted)
      case .version(let wanted) where history.life.isKnown: allHold = comparison.holds(history.life.version, wanted)
      default: allHold = comparison.holds(for: log[history.latest.ordinal].record)
      }
      return allHold
    }
    if anyKey { return allHold }
    if case .value = comparison.target { return false }
    return comparison.holds(
      for: KeyRecord(key: Bytes(), value: Bytes(), createRevision: 0, modRevision: 0, version: 0))
  }
}

extension Comparison {
  fileprivate func holds(for record: KeyRecord) -> Bool {
    switch target {
    case .version(let version): holds(record.version, version)
    case .createRevision(let revision): holds(record.createRevision, revision)
    case .modRevision(let revision): holds(record.modRevision, revision)
    case .value(let value): holds(record.value, value)
    case .lease(let lease): holds(record.lease, lease)
    }
  }

  fileprivate func holds<Field: Comparable>(_ actual: Field, _ wanted: Field) -> Bool {
    switch result {
    case .equal: actual == wanted
    case .greater: actual > wanted
    case .less: actual < wanted
    case .notEqual: actual != wanted
    }
  }
}
