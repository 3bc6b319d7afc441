import Primitives

/// Answers "what goes for space?" for the folders on one disk. Each has its own size limit, and all share the minimum free space.
package struct SpacePlan: Sendable {
  /// A folder as it is after the deletion of the entries that are due for other reasons.
  package struct Folder: Sendable {
    /// The size of the entries that are left.
    package var remainingBytes: Int64 = 0
    /// The part of that which no deletion can free.
    package var undeletableBytes: Int64 = 0
    /// What the disk gains by the other deletions.
    package var freedBytes: Int64 = 0
    /// The entries that may go for space.
    package var candidates = UseOrder()

    package init() {}
  }

  /// A folder above `highBytes` is reduced to `lowBytes`. For `clean`, both are the same.
  package struct SizeLimit: Sendable {
    let highBytes: Int64
    let lowBytes: Int64

    package init(highBytes: Int64, lowBytes: Int64) {
      self.highBytes = highBytes
      self.lowBytes = lowBytes
    }
  }

  private let sizeLimit: SizeLimit?
  private let missingFreeBytes: Int64
  private let nowMilliseconds: Int64

  package init(sizeLimit: SizeLimit?, missingFreeBytes: Int64, now: Int64) {
    self.sizeLimit = sizeLimit
    self.missingFreeBytes = missingFreeBytes
    nowMilliseconds = now
  }

  /// Whether anything may have to go for space.
  package var isNeeded: Bool { sizeLimit != nil || missingFreeBytes > 0 }

  /// How much the disk would still lack without all entries that can be deleted.
  package func unreachableBytes(for folders: [Folder]) -> Int64 {
    let freedBytes = folders.reduce(0) { $0 + $1.freedBytes + $1.candidates.gain(through: .last(at: .max)).diskBytes }
    return max(0, missingFreeBytes - freedBytes)
  }

  /// For each folder, the rank up to which its entries go; nil if none has to.
  package func cutoffs(for folders: [Folder]) -> [UseOrder.Rank?] {
    let sizeCutoffs = folders.map(cutoffForSize)
    let diskCutoff = cutoffForDisk(of: folders, after: sizeCutoffs)
    return sizeCutoffs.map { Self.later($0, diskCutoff) }
  }

  private func cutoffForDisk(of folders: [Folder], after sizeCutoffs: [UseOrder.Rank?]) -> UseOrder.Rank? {
    guard unreachableBytes(for: folders) == 0 else {
      return .last(at: nowMilliseconds - FreeSpaceFloor.sparedMilliseconds)
    }
    var everything = UseOrder()
    for folder in folders { everything.add(folder.candidates) }
    return everything.lowestRank { cutoff in
      var freedBytes: Int64 = 0
      for (folder, sizeCutoff) in zip(folders, sizeCutoffs) {
        freedBytes += folder.freedBytes
        freedBytes += folder.candidates.gain(through: Self.later(cutoff, sizeCutoff)).diskBytes
      }
      return freedBytes >= missingFreeBytes
    }
  }

  private func cutoffForSize(of folder: Folder) -> UseOrder.Rank? {
    guard let sizeLimit else { return nil }
    // If even an empty rest would not reach the limit, the limit applies to the rest alone.
    let isOutOfReach = folder.undeletableBytes > sizeLimit.lowBytes
    let countedBytes = folder.remainingBytes - (isOutOfReach ? folder.undeletableBytes : 0)
    guard countedBytes > sizeLimit.highBytes else { return nil }
    return folder.candidates.lowestRank { cutoff in
      countedBytes - folder.candidates.gain(through: cutoff).folderBytes <= sizeLimit.lowBytes
    }
  }

  private static func later(_ one: UseOrder.Rank?, _ other: UseOrder.Rank?) -> UseOrder.Rank? {
    [one, other].compactMap(\.self).max()
  }
}

/// A minimum of free space that the deletion of all entries would not reach.
package struct Shortfall: Sendable {
  private let root: String
  private let bytes: Int64

  /// Nil if nothing is lacking.
  package init?(onDiskOf root: String, bytes: Int64) {
    guard bytes > 0 else { return nil }
    self.root = root
    self.bytes = bytes
  }

  package var sentence: String {
    "The minimum free space cannot be reached: other files fill the disk of \(root), which would still lack "
      + "\(Figures.bytes(bytes)). Only what was used in the last \(FreeSpaceFloor.sparedMilliseconds / 60_000) minutes is kept. "
      + "Lower --min-free, or make room."
  }
}
