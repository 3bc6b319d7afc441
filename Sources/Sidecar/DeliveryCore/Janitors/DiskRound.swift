import SidecarCore

/// One round of evictions for a server's disk, and how much of it that disk has got back.
///
/// Uploads may take the freed space before the server measures it. They show as growth of the cache, but the sidecar does
/// not know which server has received them.
struct DiskRound: Sendable {
  /// A disk and its caches at one moment.
  struct Reading: Sendable {
    var atMilliseconds: Int64
    var freeBytes: Double
    var totalBytes: Double
    var freeInodes: Double?
    /// See `JanitorReport.deletedBytes`.
    var deletedBytes: Double?
    var live: EntryAmount
    var postponedEntries: Int64
    /// The caches have a subscriber that is not short of space, and that may own the evicted blobs.
    var hasBystander: Bool
    /// The caches have no other subscriber at all.
    var isAlone: Bool

    /// The entries need more space than is in use on the disk, as after the loss of a volume.
    var hasLostBlobs: Bool { Double(live.bytes) > totalBytes - freeBytes }
  }

  /// A blob may take only this part of its size on a disk that compresses.
  private static let compressedShare = 0.25
  /// A part of a round that may be lost in the noise of a measurement.
  private static let trifleShare = 0.125
  /// Below this size, a file's blocks say little about its length.
  private static let smallBlobBytes = 16_384.0
  /// With less than this part of a disk free, uploads may be waiting for room.
  private static let fullShare = 0.01

  let before: Reading
  /// Never without entries.
  let evicted: EntryAmount
  let resource: DiskResource

  private var bytes: Double { Double(evicted.bytes) }
  private var entries: Double { Double(evicted.entries) }

  /// What the caches have gained since the round began. That includes the evictions that a use has cancelled.
  func uploads(until after: Reading) -> EntryAmount {
    var growth = after.live - before.live
    growth += evicted
    return growth
  }

  func postponedPart(at after: Reading) -> Double {
    max(0, Double(after.postponedEntries - before.postponedEntries) / entries)
  }

  /// Whether the only server has answered all evictions, and says that it had next to nothing to delete.
  func hasFoundNoBlobs(at after: Reading) -> Bool {
    guard after.isAlone, postponedPart(at: after) == 0 else { return false }
    guard let earlier = before.deletedBytes, let later = after.deletedBytes, later >= earlier else { return false }
    return later - earlier < bytes * Self.compressedShare
  }

  /// From 0, if the round was futile, to 1. `isFirst`: this is the first reading since the server has answered.
  func helpfulPart(at after: Reading, isFirst: Bool) -> Double {
    let part = deletedPart(at: after) ?? measuredPart(at: after, isFirst: isFirst)
    return min(1, max(0, part))
  }

  /// The part of a helpful round that only uploads explain, although a bystander may have received them.
  func guessedPart(at after: Reading) -> Double { 1 - helpfulPart(at: after, isFirst: false) }

  /// Nil if the server does not count its deletions, has been restarted, or if the disk shows nothing of them.
  private func deletedPart(at after: Reading) -> Double? {
    guard let earlier = before.deletedBytes, let later = after.deletedBytes, later >= earlier else { return nil }
    let deleted = later - earlier
    guard bytes > 0 else { return deleted > 0 ? 1 : nil }
    // Snapshots or hard links may hold the blocks. A clear loss of space means that another program writes.
    let regained = after.freeBytes - before.freeBytes + Double(uploads(until: after).bytes)
    let showsNothing = abs(regained) < deleted * Self.trifleShare
    if showsNothing, resource == .bytes { return nil }
    return deleted / bytes / Self.sufficientShare(at: after)
  }

  private func measuredPart(at after: Reading, isFirst: Bool) -> Double {
    let uploads = uploads(until: after)
    let rise = after.freeBytes - before.freeBytes
    let isFull = after.freeBytes < max(after.totalBytes * Self.fullShare, bytes / entries)
    func part(of amount: Double, rise: Double, uploaded: Int64) -> Double {
      Self.part(of: amount, rise: rise, uploaded: Double(uploaded), at: after, isFull: isFull, isFirst: isFirst)
    }
    // Without sizes, a few uploads less may fill the same space.
    let refill = after.hasBystander ? entries : entries * (1 - Self.trifleShare)
    let bySpace =
      bytes > 0
      ? part(of: bytes, rise: rise, uploaded: uploads.bytes)
      : part(of: refill, rise: rise > 0 ? entries : 0, uploaded: uploads.entries)
    // A server may subtract the uploads that wait, and then reports 0 until they fit.
    let isCutOff = before.freeBytes == 0 || after.freeBytes == 0
    let needsInodes = resource == .inodes || isCutOff || bytes / entries < Self.smallBlobBytes
    guard needsInodes, let earlier = before.freeInodes, let later = after.freeInodes else { return bySpace }
    return max(bySpace, part(of: entries, rise: later - earlier, uploaded: uploads.entries))
  }

  private static func part(
    of amount: Double, rise: Double, uploaded: Double, at after: Reading, isFull: Bool, isFirst: Bool
  )
    -> Double
  {
    let visible = rise / sufficientShare(at: after)
    guard after.hasBystander else {
      // On a disk that gets nothing back, the free space falls by all that is uploaded.
      return (rise > 0 ? visible + max(0, uploaded) : min(uploaded, (uploaded + rise) / compressedShare)) / amount
    }
    // The uploads count for this disk only if they explain what it shows. Given time, another server's would do so too.
    let addsUp = abs(rise + uploaded - amount) <= amount * trifleShare
    let hasFallen = rise <= -amount * trifleShare
    let mayBeRefilled = isFirst && (isFull || rise >= amount * trifleShare)
    let showsUploads = hasFallen || mayBeRefilled
    return addsUp && showsUploads ? 1 : visible / amount
  }

  /// Beside a bystander, whatever is missing may have been that server's blobs.
  private static func sufficientShare(at reading: Reading) -> Double {
    reading.hasBystander ? 1 - trifleShare : compressedShare
  }
}
