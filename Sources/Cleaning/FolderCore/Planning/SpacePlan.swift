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
    package var freed = UseOrder.Gain()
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

  /// What a disk can run out of.
  package enum Resource: CaseIterable, Sendable {
    case bytes
    case inodes

    fileprivate func amount(of gain: UseOrder.Gain) -> Int64 { self == .bytes ? gain.diskBytes : gain.inodes }

    /// `1.2 MiB` or `300 inodes`
    package func text(_ amount: Int64) -> String {
      self == .bytes ? Figures.bytes(amount) : Figures.count(amount, "inode")
    }
  }

  private let sizeLimit: SizeLimit?
  private let missing: UseOrder.Gain
  private let nowMilliseconds: Int64

  package init(sizeLimit: SizeLimit?, missingFreeBytes: Int64, missingInodes: Int64 = 0, now: Int64) {
    self.sizeLimit = sizeLimit
    missing = UseOrder.Gain(diskBytes: missingFreeBytes, inodes: missingInodes)
    nowMilliseconds = now
  }

  /// Whether anything may have to go for space.
  package var isNeeded: Bool { sizeLimit != nil || missing.diskBytes > 0 || missing.inodes > 0 }

  /// How much the disk would still lack without all entries that can be deleted.
  package func unreachable(_ resource: Resource, for folders: [Folder]) -> Int64 {
    var gain = UseOrder.Gain()
    for folder in folders {
      gain += folder.freed
      gain += folder.candidates.gain(through: .last(at: .max))
    }
    return max(0, resource.amount(of: missing) - resource.amount(of: gain))
  }

  /// For each folder, the rank up to which its entries go; nil if none has to.
  package func cutoffs(for folders: [Folder]) -> [UseOrder.Rank?] {
    let sizeCutoffs = folders.map(cutoffForSize)
    let diskCutoff = Resource.allCases.compactMap { cutoff(for: $0, of: folders, after: sizeCutoffs) }.max()
    return sizeCutoffs.map { Self.later($0, diskCutoff) }
  }

  private func cutoff(for resource: Resource, of folders: [Folder], after sizeCutoffs: [UseOrder.Rank?])
    -> UseOrder.Rank?
  {
    let wanted = resource.amount(of: missing)
    guard wanted > 0 else { return nil }
    guard unreachable(resource, for: folders) == 0 else {
      return .last(at: nowMilliseconds - FreeSpaceFloor.sparedMilliseconds)
    }
    var everything = UseOrder()
    for folder in folders { everything.add(folder.candidates) }
    return everything.lowestRank { cutoff in
      var gain = UseOrder.Gain()
      for (folder, sizeCutoff) in zip(folders, sizeCutoffs) {
        gain += folder.freed
        gain += folder.candidates.gain(through: Self.later(cutoff, sizeCutoff))
      }
      return resource.amount(of: gain) >= wanted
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

/// A minimum of free space or inodes that the deletion of all entries would not reach.
package struct Shortfall: Sendable {
  private let root: String
  private let resource: SpacePlan.Resource
  private let amount: Int64

  /// Nil if nothing is lacking.
  package init?(of resource: SpacePlan.Resource, in plan: SpacePlan, for folders: [SpacePlan.Folder], root: String) {
    amount = plan.unreachable(resource, for: folders)
    guard amount > 0 else { return nil }
    self.root = root
    self.resource = resource
  }

  package var sentence: String {
    let minimum = resource == .bytes ? "minimum free space" : "minimum of free inodes"
    let flag = resource == .bytes ? "--min-free" : "--min-free-inodes"
    let minutes = FreeSpaceFloor.sparedMilliseconds / 60_000
    return """
      The \(minimum) cannot be reached: other files fill the disk of \(root), which would still lack \
      \(resource.text(amount)). Only what was used in the last \(minutes) minutes is kept. Lower \(flag), or make room.
      """
  }
}
