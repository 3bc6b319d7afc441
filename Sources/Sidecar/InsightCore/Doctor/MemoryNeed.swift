import Primitives

/// Compares the memory that a node needs for its entries with the limit of its cgroup. docs/operation.md names the same figures.
package struct MemoryNeed {
  private static let baseBytes: Int64 = 64 << 20
  private static let restingBytesPerEntry: Int64 = 500
  /// While all entries come or go at once, their changes wait for the disk. The storage bounds that memory.
  private static let burstBytesPerEntry: Int64 = 1_000
  private static let maxBurstBytes: Int64 = 512 << 20

  private let entries: Int64
  private let limitBytes: Int64

  /// Nil if the limit is enough.
  package init?(entries: Int64, limitBytes: Int64?) {
    guard let limitBytes else { return nil }
    self.entries = entries
    self.limitBytes = limitBytes
    guard entries > 0, peakBytes > limitBytes else { return nil }
  }

  package init?(_ checkup: Checkup) {
    self.init(entries: checkup.caches.reduce(0) { $0 &+ $1.liveEntries }, limitBytes: checkup.store.memoryLimitBytes)
  }

  private var restingBytes: Int64 { Self.baseBytes &+ entries &* Self.restingBytesPerEntry }
  private var peakBytes: Int64 { restingBytes &+ min(entries &* Self.burstBytesPerEntry, Self.maxBurstBytes) }
  private var peakMebibytes: Int64 { peakBytes >> 20 + 1 }

  package var text: String {
    let resting = Figures.bytes(restingBytes)
    return "the node's memory limit of \(Figures.bytes(limitBytes)) is too low for \(Figures.count(entries, "entry")): "
      + "they need up to \(resting), and \(peakMebibytes) MiB if many expire at once"
  }

  /// How much higher the limit has to be.
  package var lackingBytes: Int64 { peakBytes - limitBytes }

  package func remedy(isInImage: Bool) -> String {
    let unit = isInImage ? "" : ", or MemoryMax= of its unit,"
    return "raise the limit of its container\(unit) to \(peakMebibytes) MiB, or the kernel may kill it"
  }
}
