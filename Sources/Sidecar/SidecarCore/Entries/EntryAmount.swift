import TextFormats

/// A number of entries and their bytes.
package struct EntryAmount: Hashable, Sendable {
  package var entries: Int64
  private var sum: ByteSum

  package var bytes: Int64 {
    get { sum.bytes }
    set { sum = ByteSum(newValue) }
  }

  package init(entries: Int64 = 0, bytes: Int64 = 0) {
    self.entries = entries
    sum = ByteSum(bytes)
  }

  package mutating func add(_ record: EntryRecord) { self += EntryAmount(entries: 1, bytes: record.sizeBytes) }

  package func encode(into writer: inout JSONWriter) {
    writer.member("entries", shown.entries)
    writer.member("bytes", shown.bytes)
  }

  package static func += (left: inout EntryAmount, right: EntryAmount) {
    left.entries &+= right.entries
    left.sum.add(right.sum)
  }

  package static func - (left: EntryAmount, right: EntryAmount) -> EntryAmount {
    var rest: EntryAmount = left
    rest.entries &-= right.entries
    rest.sum.subtract(right.sum)
    return rest
  }

  /// Counts that follow changes can be off by a few entries. None of them is shown as less than nothing.
  package var shown: EntryAmount { EntryAmount(entries: max(0, entries), bytes: max(0, bytes)) }
}
