import CacheSidecar
import Keyspace
import Primitives

/// Carries many independent guarded changes in few etcd transactions. etcd evaluates all comparisons on the state before the
/// outermost transaction, so changes that depend on each other must not be in the same request. The sidecar's changes never
/// do.
///
/// A transaction inside another one costs etcd about as much as a put. Changes are therefore joined in groups: one inner
/// transaction makes all of them, or none if a comparison fails. Those of a failed group are then sent again, each in an
/// inner transaction of its own.
///
/// etcd applies `--max-txn-ops` (128) by level. A transaction uses up the largest of its numbers of comparisons,
/// operations and alternative operations, and each nested transaction may use the rest. A request may not put a key
/// twice, or put and delete it.
struct NestedRequests {
  /// Changes in one request. etcd's other callers wait while it carries them out, for some ten milliseconds.
  static let maxChanges = 500
  /// The numbers of groups in a request, and of comparisons, operations or transactions in each. Together with two
  /// operations of a lead and those of a transaction in a group, they are 98 of 128.
  static let maxGroups = 36
  static let maxInnerOperations = 30
  /// The number of groups in a request that only reads, and of puts in one without groups: with the above, 126 of 128.
  static let maxInner = 96
  /// etcd accepts requests of up to 1.5 MiB. Reads count as well.
  static let maxBytes = Transition.maxCommitBytes
  /// The size of a read in addition to its key.
  private static let readBytes = 32

  struct Item {
    var index: Int
    var transition: Transition
  }

  /// Distributes the items over requests, in order. Each array is one request.
  static func packed(_ items: [Item], joining: Bool) -> [[Group]] {
    parts(of: items).flatMap { part in
      let groups = groups(of: part, joining: joining)
      return stride(from: 0, to: groups.count, by: maxGroups).map { start in
        Array(groups[start..<min(start + maxGroups, groups.count)])
      }
    }
  }

  /// Splits items by number, bytes and keys.
  private static func parts(of items: [Item]) -> [[Item]] {
    var parts: [[Item]] = []
    var current: [Item] = []
    var bytes = 0
    var touched: Set<Bytes> = []
    func flush() {
      if !current.isEmpty { parts.append(current) }
      current = []
      bytes = 0
      touched = []
    }
    for item in items {
      let size = item.transition.approximateBytes
      let keys = item.transition.touchedKeys
      guard let keys, item.transition.fitsInside else {
        flush()
        parts.append([item])
        continue
      }
      if current.count == maxChanges || bytes + size > maxBytes || !touched.isDisjoint(with: keys) { flush() }
      current.append(item)
      bytes += size
      touched.formUnion(keys)
    }
    flush()
    return parts
  }

  /// Distributes the items of one request over groups, in order.
  static func groups(of items: [Item], joining: Bool) -> [Group] {
    var groups: [Group] = []
    for item in items {
      if !groups.isEmpty, groups[groups.count - 1].add(item) { continue }
      groups.append(Group(item, isJoined: joining))
    }
    return groups
  }

  /// Returns as many of these keys as one request may read. Pairs stay together.
  static func page(of keys: ArraySlice<Bytes>) -> ArraySlice<Bytes> {
    var bytes = 0
    var count = 0
    while count < min(keys.count, maxInner * maxInnerOperations) {
      let pair = keys.dropFirst(count).prefix(2)
      bytes += pair.reduce(0) { $0 + $1.count + readBytes }
      if bytes > maxBytes, count > 0 { break }
      count += pair.count
    }
    return keys.prefix(count)
  }

  static func request(_ groups: [Group]) -> TransactionRequest {
    if groups.count == 1 { return groups[0].request }
    return TransactionRequest(success: groups.map { .transaction($0.request) })
  }

  /// Whether each item's change was made, in order; nil if its group has failed, possibly because of another one.
  static func successes(of result: TransactionResult, _ groups: [Group]) -> [Bool?] {
    groups.count == 1 ? groups[0].successes(of: result) : successes(of: result.results[...], groups)
  }

  static func successes(of results: ArraySlice<OperationResult>, _ groups: [Group]) -> [Bool?] {
    var successes: [Bool?] = []
    for (group, result) in zip(groups, results) {
      guard case .transaction(let inner) = result else { return [] }
      successes += group.successes(of: inner)
    }
    return successes
  }

  /// The changes of one inner transaction.
  struct Group {
    private(set) var items: [Item]
    /// All changes are made or none is. Otherwise each has a transaction of its own inside this one.
    let isJoined: Bool
    private var comparisons: [Comparison]
    private var operations: [Operation]

    init(_ item: Item, isJoined: Bool) {
      items = [item]
      self.isJoined = isJoined
      comparisons = item.transition.comparisons
      operations = item.transition.operations
    }

    /// Returns false if the group is full.
    mutating func add(_ item: Item) -> Bool {
      guard isJoined else {
        guard items.count < maxInnerOperations else { return false }
        items.append(item)
        return true
      }
      let first = items[0].transition
      // Operations without a condition may prepare later changes, and must not fail with others.
      guard first.comparisons.isEmpty == item.transition.comparisons.isEmpty else { return false }
      // Many changes share a condition, such as an unchanged list of subscribers. It is sent once.
      let new = item.transition.comparisons.filter { !first.comparisons.contains($0) }
      guard comparisons.count + new.count <= maxInnerOperations,
        operations.count + item.transition.operations.count <= maxInnerOperations
      else { return false }
      items.append(item)
      comparisons += new
      operations += item.transition.operations
      return true
    }

    var request: TransactionRequest {
      isJoined || items.count == 1
        ? TransactionRequest(comparisons: comparisons, success: operations)
        : TransactionRequest(success: items.map { .transaction($0.transition.request) })
    }

    func successes(of result: TransactionResult) -> [Bool?] {
      if items.count == 1 { return [result.succeeded] }
      if isJoined { return [Bool?](repeating: result.succeeded ? true : nil, count: items.count) }
      return result.results.map { answer in
        if case .transaction(let inner) = answer { inner.succeeded } else { false }
      }
    }
  }
}

/// The share of changes that were refused lately, because other sidecars or hits had come first. If there are many,
/// joined changes would mostly have to be sent twice.
struct RefusedShare {
  private var changes = 0
  private var refused = 0
  private static let memory = 4_096
  private static let mostForJoining = 1.0 / 32

  mutating func note(changes count: Int, refused refusedCount: Int) {
    changes += count
    refused += refusedCount
    while changes > Self.memory {
      changes /= 2
      refused /= 2
    }
  }

  var allowsJoining: Bool { Double(refused) <= Double(changes) * Self.mostForJoining }
}

extension Transition {
  var request: TransactionRequest { TransactionRequest(comparisons: comparisons, success: operations) }

  var fitsInside: Bool {
    comparisons.count <= NestedRequests.maxInnerOperations && operations.count <= NestedRequests.maxInnerOperations
  }

  /// Nil if the transition deletes a range of keys. It is then sent alone.
  fileprivate var touchedKeys: [Bytes]? {
    var keys: [Bytes] = []
    for operation in operations {
      switch operation {
      case .put(let put): keys.append(put.key)
      case .delete(let delete):
        guard case .single(let key) = delete.range else { return nil }
        keys.append(key)
      case .range: break
      case .transaction: return nil
      }
    }
    return keys
  }
}
