import SidecarCore

/// One round of evictions for a server's disk, and what it has done for that disk.
struct DiskRound: Sendable {
  /// The other subscribers of a disk's caches.
  enum Company: Sendable {
    case none
    /// All are short of space too, so no blob that is deleted for this disk is wasted on them.
    case short
    /// One is not short of space, and may own the evicted blobs.
    case bystander
  }

  /// A disk and its caches at one moment.
  struct Reading: Sendable {
    var atMilliseconds: Int64
    var freeBytes: Double
    var freeInodes: Double?
    /// See `JanitorReport.deletedBytes`.
    var deletedBytes: Double?
    var live: EntryAmount
    var postponedEntries: Int64
    /// See `DiskBook.CacheFacts.rescued`.
    var rescued: EntryAmount
    var goneAnswerCount: Int
    var company: Company
  }

  enum Outcome: Sendable {
    case helped
    /// Uses have cancelled all of its evictions.
    case rescued
    /// The only server had none of the blobs.
    case lost
    /// `futilePart` of it has freed nothing. That leaves out the evictions that are postponed or cancelled.
    case unhelpful(futilePart: Double)
  }

  /// A blob may take only this part of its size on a disk that compresses.
  private static let compressedShare = 0.25
  /// A part of a round that may be lost in the noise of a measurement.
  private static let noiseShare = 0.125
  /// Below this size, a file's blocks say little about its length.
  private static let smallBlobBytes: Int64 = 16_384

  let before: Reading
  /// Never without entries.
  let evicted: EntryAmount
  let resource: DiskResource

  /// `after` is from after the server's answers. `wasFutile`: an earlier such reading has shown no help.
  func outcome(at after: Reading, wasFutile: Bool) -> Outcome {
    let due = due(at: after)
    guard due.entries > 0 else { return .rescued }
    let postponedPart = max(0, Double(after.postponedEntries - before.postponedEntries) / Double(due.entries))
    let deleted = deletedBytes(until: after)
    let isAccountComplete = after.company == .none && postponedPart == 0
    if isAccountComplete, deleted == 0 { return .lost }
    var freedPart = measuredPart(of: due, at: after)
    var deletedPart = 1 - postponedPart
    if let deleted {
      let reportedPart = due.bytes > 0 ? deleted / Double(due.bytes) : min(1, deleted)
      if !holdsBlocks(of: deleted, at: after, wasFutile: wasFutile) { freedPart = reportedPart }
      if isAccountComplete { deletedPart = min(1, reportedPart) }
    }
    let wantedPart = isAccountComplete ? deletedPart : 1
    if freedPart >= wantedPart * (1 - Self.noiseShare) { return .helped }
    return .unhelpful(futilePart: max(0, deletedPart - freedPart) * due.share(of: evicted))
  }

  /// What the caches have gained since the round began.
  func uploads(until after: Reading) -> EntryAmount {
    var growth = after.live - before.live
    growth += due(at: after)
    return growth.shown
  }

  /// The evictions that no use has cancelled.
  private func due(at after: Reading) -> EntryAmount { (evicted - (after.rescued - before.rescued)).shown }

  /// Nil if the server does not count its deletions, or has been restarted.
  private func deletedBytes(until after: Reading) -> Double? {
    guard let earlier = before.deletedBytes, let later = after.deletedBytes, later >= earlier else { return nil }
    return later - earlier
  }

  /// Whether nothing but uploads has changed the free space, as under a snapshot, or on a disk that frees blocks late.
  /// Another program's writes can hide a deletion, but not one that had shown nothing before them.
  private func holdsBlocks(of deletedBytes: Double, at after: Reading, wasFutile: Bool) -> Bool {
    let regained = after.freeBytes - before.freeBytes + Double(uploads(until: after).bytes)
    let change = wasFutile ? regained : abs(regained)
    return change < deletedBytes * Self.noiseShare
  }

  /// The part that shows as free bytes or inodes. Uploads that took them again count, unless a bystander may have got those.
  private func measuredPart(of due: EntryAmount, at after: Reading) -> Double {
    var rise = after.freeBytes - before.freeBytes
    var uploads = EntryAmount()
    if after.company != .bystander {
      rise = max(rise, rise / Self.compressedShare)
      uploads = self.uploads(until: after)
    }
    var parts = [0.0]
    if due.bytes > 0 {
      parts.append((rise + Double(uploads.bytes)) / Double(due.bytes))
    } else {
      parts.append(rise > 0 ? 1 : Double(uploads.entries) / Double(due.entries))
    }
    if countsInodes(at: after), let earlier = before.freeInodes, let later = after.freeInodes {
      parts.append((later - earlier + Double(uploads.entries)) / Double(due.entries))
    }
    return parts.reduce(0, max)
  }

  /// An inode may come back while its blocks stay, so inodes stand in for bytes only where those cannot be measured.
  private func countsInodes(at after: Reading) -> Bool {
    // A server may subtract the uploads that wait, and then reports 0 until they fit.
    let isCutOff = before.freeBytes == 0 || after.freeBytes == 0
    let hasSmallBlobs = evicted.bytes / evicted.entries < Self.smallBlobBytes
    return resource == .inodes || isCutOff || hasSmallBlobs
  }
}
