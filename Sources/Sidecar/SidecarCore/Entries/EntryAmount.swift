import TextFormats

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
