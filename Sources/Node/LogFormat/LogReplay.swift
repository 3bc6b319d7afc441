/// Builds the log from its records in the order in which they were written. An entry at or below the last index
/// replaces the entry at that index and all later ones. The mark of a base that the log did not lead up to restarts the
/// log.
package struct LogReplay: Sendable {
  /// The log holds the entries `start + 1 ... last`. The state that it continues must include at least `start`.
  package private(set) var start: UInt64
  package private(set) var vote = PersistentVote.none
  /// Entries from `start + 1` on. Those at or below `payloadFloor` have no payload, since the base covers them.
  package private(set) var records: [LogRecord] = []
  private let payloadFloor: UInt64

  package enum Failure: Error, Hashable, Sendable, CustomStringConvertible {
    case gap(index: UInt64, expected: UInt64)
    case zeroIndex

    package var description: String {
      switch self {
      case .gap(let index, let expected): "found entry \(index) where entry \(expected) was expected"
      case .zeroIndex: "an entry without an index"
      }
    }
  }

  /// - Parameter firstIndex: the first index in the oldest segment's head.
  package init(firstIndex: UInt64, payloadFloor: UInt64) {
    start = firstIndex - 1
    self.payloadFloor = payloadFloor
  }

  package var last: UInt64 { start + UInt64(records.count) }

  /// The term of an entry that the log holds.
  package func term(at index: UInt64) -> UInt64? {
    index > start && index <= last ? records[Int(index - start - 1)].term : nil
  }

  package mutating func apply(_ record: ScannedRecord, from bytes: [UInt8]) throws(Failure) {
    switch record {
    case .vote(let vote):
      self.vote = vote
    case .base(let base, let restartsLog):
      if restartsLog { reset(to: base.index) }
    case .entry(let index, let term, let kind, let payload):
      guard index > 0 else { throw .zeroIndex }
      guard index - 1 <= last else { throw .gap(index: index, expected: last + 1) }
      if index <= start {
        // The segment began at a higher index, then rewrote the log from a lower one, and the older segments are gone.
        reset(to: index - 1)
      } else if index <= last {
        records.removeLast(Int(last - index + 1))
      }
      records.append(
        LogRecord(index: index, term: term, kind: kind, payload: index > payloadFloor ? Array(bytes[payload]) : []))
    }
  }

  /// Whether a base agrees with the log; only then are the entries after it kept (thesis §5.3). A base at or before the
  /// log's start agrees: it was recorded when older segments were removed.
  package func contains(_ base: LogBase) -> Bool {
    base.index <= start || term(at: base.index) == base.term
  }

  package mutating func reset(to index: UInt64) {
    start = index
    records = []
  }

  /// The entries after `index`, which must not lie before the log's start (`start <= index`).
  package func records(behind index: UInt64) -> [LogRecord] {
    precondition(index >= start)
    return Array(records.dropFirst(Int(min(index - start, UInt64(records.count)))))
  }
}
