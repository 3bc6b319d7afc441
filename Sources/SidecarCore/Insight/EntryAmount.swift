/// A number of entries and their bytes.
package struct EntryAmount: Hashable, Sendable {
  package var entries: Int64
  package var bytes: Int64

  package init(entries: Int64 = 0, bytes: Int64 = 0) {
    self.entries = entries
    self.bytes = bytes
  }

  package mutating func add(_ record: EntryRecord) { self += EntryAmount(entries: 1, bytes: record.sizeBytes) }

  package func encode(into writer: inout JSONWriter) {
    writer.member("entries", shown.entries)
    writer.member("bytes", shown.bytes)
  }

  package static func += (left: inout EntryAmount, right: EntryAmount) {
    left.entries &+= right.entries
    left.bytes &+= right.bytes
  }

  package static func - (left: EntryAmount, right: EntryAmount) -> EntryAmount {
    EntryAmount(entries: left.entries &- right.entries, bytes: left.bytes &- right.bytes)
  }

  /// Counts that follow changes can be off by a few entries. None of them is shown as less than nothing.
  package var shown: EntryAmount { EntryAmount(entries: max(0, entries), bytes: max(0, bytes)) }
}

/// A size in four bytes, with seven exact digits, so that it fits beside a remembered lease. Sums stay exact because an
/// entry leaves them with the same rounded size with which it came.
package struct CompactSize: Hashable, Sendable {
  private var value: Float

  package init(_ bytes: Int64 = 0) { value = Float(bytes) }

  package var bytes: Int64 { Int64(value) }

  /// For files.
  var bitPattern: UInt32 { value.bitPattern }
  init?(bitPattern: UInt32) {
    value = Float(bitPattern: bitPattern)
    guard value.isFinite, value.magnitude < 9e18 else { return nil }
  }
}

/// Where a live entry stands in time: its deadline in milliseconds on the process's monotonic clock, and its size. The
/// deadline is nil if another sidecar has changed the entry.
package struct EntryStanding: Hashable, Sendable {
  package var deadline: Int64?
  package var size: CompactSize

  package init(deadline: Int64?, size: CompactSize) {
    self.deadline = deadline
    self.size = size
  }
}
