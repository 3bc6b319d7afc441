import Keyspace
import Primitives
import Wire

/// The checks that etcd makes before it proposes a request (its v3rpc layer), in etcd's order.
enum RequestCheck {
  static func check(_ query: RangeQuery) throws(GRPCStatus) {
    let flaw = query.flaw
    if flaw == .noOperation { throw EtcdErrors.keyNotFound }
    if query.range.hasEmptyKey { throw EtcdErrors.emptyKey }
    if flaw == .unknownSortOption { throw EtcdErrors.invalidSortOption }
  }

  /// etcd streams records only in the order of their keys, and all of them; clients then ask for the whole answer.
  static func checkStreamed(_ query: RangeQuery) throws(GRPCStatus) {
    try check(query)
    guard query.sortOrder == .none || query.sortOrder == .ascend && query.sortTarget == .key else {
      throw EtcdErrors.streamedSortOrder
    }
    guard
      query.minModRevision == 0, query.maxModRevision == 0, query.minCreateRevision == 0, query.maxCreateRevision == 0
    else { throw EtcdErrors.streamedFilter }
  }

  static func check(_ request: PutRequest) throws(GRPCStatus) {
    if request.key.isEmpty { throw EtcdErrors.emptyKey }
    if request.ignoresValue, !request.value.isEmpty { throw EtcdErrors.valueProvided }
    if request.ignoresLease, request.lease != 0 { throw EtcdErrors.leaseProvided }
  }

  static func check(_ request: DeleteRequest) throws(GRPCStatus) {
    if request.range.hasEmptyKey { throw EtcdErrors.emptyKey }
  }

  static func check(_ request: TransactionRequest, maxOperations: Int) throws(GRPCStatus) {
    try checkOperations(request, maxOperations: maxOperations, depth: 1)
    try WrittenKeys.check(request.success)
    try WrittenKeys.check(request.failure)
  }

  /// Checks the number of operations. The longest of the three lists counts against the limit, and inner transactions
  /// may use what is left. Their depth has a limit of its own, because the log can encode only so many levels. In etcd
  /// the depth is limited only because each level uses up an operation.
  private static func checkOperations(
    _ request: TransactionRequest, maxOperations: Int, depth: Int
  ) throws(GRPCStatus) {
    let longest = max(request.comparisons.count, request.success.count, request.failure.count)
    if longest > maxOperations || depth > Limits.maxTransactionDepth { throw EtcdErrors.tooManyOperations }
    for comparison in request.comparisons where comparison.range.hasEmptyKey { throw EtcdErrors.emptyKey }
    for operation in request.success { try check(operation, maxOperations - longest, depth) }
    for operation in request.failure { try check(operation, maxOperations - longest, depth) }
  }

  private static func check(_ operation: Operation, _ maxOperations: Int, _ depth: Int) throws(GRPCStatus) {
    switch operation {
    case .range(let query): try check(query)
    case .put(let request): try check(request)
    case .delete(let request): try check(request)
    case .transaction(let request): try checkOperations(request, maxOperations: maxOperations, depth: depth + 1)
    }
  }
}

extension KeyRange {
  fileprivate var hasEmptyKey: Bool {
    switch self {
    case .single(let key), .from(let key), .halfOpen(start: let key, end: _): key.isEmpty
    }
  }
}

/// The keys that one list of operations would write, including inner transactions. The list is refused if it could put
/// a key twice, or put and delete the same key.
///
/// etcd's rule (`checkIntervals`): a put conflicts with every delete in its own list and with the deletes of earlier
/// inner transactions. A put of the list itself also conflicts with all inner puts and deletes. The two branches of an
/// inner transaction exclude each other, so they may put the same key.
private struct WrittenKeys {
  /// Up to this number, comparing the puts with each other is faster than a set.
  private static let fewPuts = 16

  private(set) var puts: Set<Bytes> = []
  private(set) var deletes = KeyIntervals()

  static func check(_ operations: [Operation]) throws(GRPCStatus) {
    if !areFewDistinctPuts(operations) { _ = try WrittenKeys(operations) }
  }

  /// Handles the common case without an allocation: few puts, otherwise only ranges, and no key twice.
  private static func areFewDistinctPuts(_ operations: [Operation]) -> Bool {
    guard operations.count <= fewPuts else { return false }
    var marks: UInt64 = 0
    for (position, operation) in operations.enumerated() {
      switch operation {
      case .range: continue
      case .delete, .transaction: return false
      case .put(let put):
        let mark = put.key.mark
        if marks & mark != 0 {
          for case .put(let earlier) in operations[..<position] where earlier.key == put.key { return false }
        }
        marks |= mark
      }
    }
    return true
  }

  private init(_ operations: [Operation]) throws(GRPCStatus) {
    for case .delete(let request) in operations { deletes.insert(request.range) }
    for case .transaction(let request) in operations { try add(request) }
    for case .put(let request) in operations { try addPut(request.key) }
  }

  private mutating func add(_ inner: TransactionRequest) throws(GRPCStatus) {
    let success = try WrittenKeys(inner.success)
    let failure = try WrittenKeys(inner.failure)
    for key in success.puts { try addPut(key) }
    for key in failure.puts {
      if success.puts.contains(key) { continue }
      try addPut(key)
    }
    deletes.formUnion(success.deletes)
    deletes.formUnion(failure.deletes)
  }

  private mutating func addPut(_ key: Bytes) throws(GRPCStatus) {
    if deletes.contains(key) { throw EtcdErrors.duplicateKey }
    guard puts.insert(key).inserted else { throw EtcdErrors.duplicateKey }
  }
}

extension Bytes {
  /// One of 64 bits, chosen by the ends of the key. Keys with different bits differ.
  fileprivate var mark: UInt64 {
    let ends = array.withUnsafeBytes { bytes in
      let width = MemoryLayout<UInt64>.size
      guard bytes.count >= width else { return bytes.reduce(UInt64(bytes.count)) { $0 << 8 | UInt64($1) } }
      return bytes.loadUnaligned(as: UInt64.self)
        ^ bytes.loadUnaligned(fromByteOffset: bytes.count - width, as: UInt64.self).byteSwapped
    }
    // The upper bits of the product depend on all bits of the factor.
    return 1 << ((ends &* 0x9e37_79b9_7f4a_7c15) >> 58)
  }
}

/// A set of keys as intervals. It is sorted and merged at the first query after a change, so that a large transaction
/// takes n log n steps instead of n².
struct KeyIntervals {
  private var intervals: [(start: Bytes, end: Bytes)] = []
  private var sorted = true

  /// Adds an interval, unless it is empty or inverted. As in etcd's check, a `range_end` of one zero byte counts as
  /// that key, and not as "all keys from the start on". Such a delete therefore conflicts with no put.
  mutating func insert(_ range: KeyRange) {
    let (start, end) =
      switch range {
      case .single(let key): (key, key.successor)
      case .halfOpen(let start, let end): (start, end)
      case .from(let start): (start, Bytes([0]))
      }
    guard start < end else { return }
    intervals.append((start, end))
    sorted = false
  }

  mutating func formUnion(_ other: KeyIntervals) {
    guard !other.intervals.isEmpty else { return }
    intervals += other.intervals
    sorted = false
  }

  mutating func contains(_ key: Bytes) -> Bool {
    if !sorted { sort() }
    // Find the last interval that starts at or before the key.
    var low = 0
    var high = intervals.count
    while low < high {
      let middle = (low + high) / 2
      if intervals[middle].start <= key { low = middle + 1 } else { high = middle }
    }
    return low > 0 && key < intervals[low - 1].end
  }

  private mutating func sort() {
    intervals.sort { $0.start < $1.start }
    var merged: [(start: Bytes, end: Bytes)] = []
    for interval in intervals {
      if let last = merged.last, interval.start <= last.end {
        merged[merged.count - 1].end = max(interval.end, last.end)
      } else {
        merged.append(interval)
      }
    }
    intervals = merged
    sorted = true
  }
}
