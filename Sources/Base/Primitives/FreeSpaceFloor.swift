/// How much of the disk with the cache's files must stay free. This is measured on the disk; the registered sizes of
/// entries do not count. If less is free, the least recently used entries are evicted, those used within
/// `minAge` only if the others are not enough.
///
/// Written as `free=15%` or `free=50GiB`, alone or together with the marks of `SizeMarks`. `free-inodes=5%` is the
/// same with inodes in place of bytes.
package struct FreeSpaceFloor: Hashable, Sendable {
  package enum Amount: Hashable, Sendable {
    case bytes(Int64)
    /// Percentage of the whole disk, 1 to 99.
    case percent(Int64)
  }

  /// Entries that were used within this time go only below half of the minimum. A running build needs them.
  package static let sparedMilliseconds: Int64 = 600_000

  package var amount: Amount
  package var minAgeMilliseconds: Int64

  package init(_ amount: Amount, minAgeMilliseconds: Int64 = 0) {
    self.amount = amount
    self.minAgeMilliseconds = minAgeMilliseconds
  }

  package func bytes(ofDisk totalBytes: Int64) -> Int64 {
    switch amount {
    case .bytes(let bytes): min(bytes, totalBytes)
    case .percent(let percent): totalBytes / 100 * percent + totalBytes % 100 * percent / 100
    }
  }

  package var text: String {
    switch amount {
    case .bytes(let bytes): ByteSizeText.text(bytes: bytes)
    case .percent(let percent): "\(percent)%"
    }
  }

  /// The text for people.
  package var shortText: String {
    if case .bytes(let bytes) = amount { ByteSizeText.shortText(bytes: bytes) } else { text }
  }

  package init?(text: String) {
    if text.hasSuffix("%") {
      guard let percent = Int64(text.dropLast()), (1...99).contains(percent) else { return nil }
      self.init(.percent(percent))
    } else {
      guard let bytes = ByteSizeText.bytes(text), bytes > 0 else { return nil }
      self.init(.bytes(bytes))
    }
  }
}
