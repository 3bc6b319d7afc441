/// Says whether a disk fills so fast that the usual pace of evictions would come too late.
package struct FillRate: Sendable {
  /// The time between two looks at the disk and at the limits while it does.
  package static let hurriedMilliseconds: Int64 = 25
  /// From a write to the eviction for it, the usual pace takes up to four seconds. The hurry lasts as long after its last cause.
  private static let horizonMilliseconds: Int64 = 8_000
  /// A shorter time would turn one large write into a high rate.
  private static let minSampleMilliseconds: Int64 = 150

  private var last: (freeBytes: Int64, atMilliseconds: Int64)?
  private var hurriedUntil = Int64.min

  package init() {}

  package func isHurried(at now: Int64) -> Bool { now < hurriedUntil }

  package mutating func measured(freeBytes: Int64, at now: Int64) {
    guard let last else { return self.last = (freeBytes, now) }
    let time = now - last.atMilliseconds
    guard time >= Self.minSampleMilliseconds else { return }
    self.last = (freeBytes, now)
    let bytesPerMillisecond = (last.freeBytes - freeBytes) / time
    if bytesPerMillisecond > freeBytes / Self.horizonMilliseconds { hurriedUntil = now + Self.horizonMilliseconds }
  }
}
