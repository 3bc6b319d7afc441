import Primitives

/// Reads a range in pieces, in the order of its keys, at one point in time. It holds a copy of the keyspace, which
/// shares storage with the original. A copy of the cursor reads the rest independently.
package struct RangeCursor: Sendable {
  private let keyspace: Keyspace
  private let revision: Int64
  /// The part not visited yet; nil at the end.
  private var rest: KeyRange?

  /// Reads at `revision`; 0 or less means the current one. Throws `.compacted` or `.futureRevision`.
  package init(_ keyspace: Keyspace, _ range: KeyRange, revision: Int64) throws(KeyspaceError) {
    self.revision = try keyspace.revision(toRead: revision, asOf: keyspace.revision)
    self.keyspace = keyspace
    rest = range
  }

  /// Visits the next records until `body` returns false. The record for which it does counts as visited.
  package mutating func visit(_ body: (KeyRecord) -> Bool) {
    guard let range = rest else { return }
    var last: Bytes?
    keyspace.index.forEach(in: range) { key, history in
      guard let version = history.visible(at: revision) else { return true }
      guard !body(keyspace.log[version.ordinal].record) else { return true }
      last = key
      return false
    }
    rest = last.flatMap { range.after($0) }
  }

  /// Skips the remaining records and counts them, without reading their versions.
  package mutating func countRest() -> Int {
    guard let range = rest else { return 0 }
    var count = 0
    keyspace.index.forEach(in: range) { _, history in
      if history.visible(at: revision) != nil { count += 1 }
      return true
    }
    rest = nil
    return count
  }
}

extension KeyRange {
  /// The part of the range after `key`, which must lie in the range; nil when there is none.
  fileprivate func after(_ key: Bytes) -> KeyRange? {
    switch self {
    case .single: nil
    case .halfOpen(_, let end): .halfOpen(start: key.successor, end: end)
    case .from: .from(key.successor)
    }
  }
}

extension Keyspace {
  /// Like `isShort(_:limit:)`, with a limit on bytes too: subtracts the size of each record, read at `revision` (0 or
  /// less: the current one), from `bytesLeft`, which must not fall below 0. Stops as soon as a limit is exceeded.
  package func isShort(_ range: KeyRange, revision: Int64, limit: Int, bytesLeft: inout Int) -> Bool {
    let revision = revision > 0 ? revision : self.revision
    var left = bytesLeft
    var count = 0
    index.forEach(in: range) { _, history in
      count += 1
      if let version = history.visible(at: revision) { left -= log[version.ordinal].sizeInBytes }
      return count <= limit && left >= 0
    }
    bytesLeft = left
    return count <= limit && left >= 0
  }

  /// Whether a read of the range touches at most `limit` keys, including deleted ones. Stops as soon as the limit is
  /// exceeded.
  package func isShort(_ range: KeyRange, limit: Int) -> Bool {
    if case .single = range { return true }
    var count = 0
    index.forEach(in: range) { _, _ in
      count += 1
      return count <= limit
    }
    return count <= limit
  }
}
