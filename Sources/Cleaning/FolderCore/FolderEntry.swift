import SpaceRule

/// A file, a directory with all that is in it, or the parts of a unit, as a walk has found it.
package struct FolderEntry: Sendable {
  /// A file with several hard links.
  package struct LinkedFile: Sendable {
    let links: Int
    let sizeBytes: Int64
    let diskBytes: Int64
    /// How many of the links were found.
    var names = 1

    package init(links: Int, sizeBytes: Int64, diskBytes: Int64) {
      (self.links, self.sizeBytes, self.diskBytes) = (links, sizeBytes, diskBytes)
    }
  }

  /// What a plain file lacks. A walk copies millions of entries, so this is behind one reference, which is copied on write.
  private final class Details: @unchecked Sendable {
    var parts: [(rank: Int, path: FolderPath)] = []
    var linked: [UInt64: LinkedFile] = [:]
    var obstacle: String?
    var isOfAnotherUser = false
    /// In a directory, the files with the latest times.
    var touched: [FileTimes.Touch: FolderPath] = [:]
    var latestUseOfUnits: Int64?

    init(copying other: Details?) {
      guard let other else { return }
      parts = other.parts
      linked = other.linked
      obstacle = other.obstacle
      isOfAnotherUser = other.isOfAnotherUser
      touched = other.touched
      latestUseOfUnits = other.latestUseOfUnits
    }
  }

  /// For a unit, this is its key.
  package var path: FolderPath
  package var tool: ToolFolder?
  /// Nil for a plain file.
  package var membership: Membership?
  package var isDirectory = false
  /// It is a file of Bazel or Nix that may name others, or be named by them.
  package var hasReferences = false
  /// See `place`.
  package var placeLength: Int32 = 0
  package var times: FileTimes
  /// The length, as `ls -l` shows it.
  package var sizeBytes: Int64 = 0
  /// The blocks, as `du` shows them.
  package var diskBytes: Int64 = 0
  package private(set) var inodes: Int64 = 1
  package var protection: Protection?
  private var details: Details?

  package init(_ path: FolderPath, times: FileTimes = .none, protection: Protection? = nil) {
    (self.path, self.times, self.protection) = (path, times, protection)
  }

  /// The paths of an entry with a membership, in the order of their deletion.
  package var parts: [(rank: Int, path: FolderPath)] {
    get { details?.parts ?? [] }
    set { ownDetails().parts = newValue }
  }

  /// The files that also have names outside of this entry, by inode.
  package var linked: [UInt64: LinkedFile] {
    get { details?.linked ?? [:] }
    set { ownDetails().linked = newValue }
  }

  package var hasLinks: Bool { details?.linked.isEmpty == false }

  /// The system's reason why this user cannot delete it.
  package var obstacle: String? {
    get { details?.obstacle }
    set { if newValue != nil || details != nil { ownDetails().obstacle = newValue } }
  }

  /// Whether it is or holds something that only another user can delete.
  package var isOfAnotherUser: Bool {
    get { details?.isOfAnotherUser == true }
    set { if newValue || details != nil { ownDetails().isOfAnotherUser = newValue } }
  }

  /// Nil unless it is a build folder with units. See `UnitUses`.
  var latestUseOfUnits: Int64? {
    get { details?.latestUseOfUnits }
    set { ownDetails().latestUseOfUnits = newValue }
  }

  private mutating func ownDetails() -> Details {
    if isKnownUniquelyReferenced(&details), let details { return details }
    let copy = Details(copying: details)
    details = copy
    return copy
  }

  /// The space that deleting only this entry frees.
  package var ownBytes: Int64 { details?.linked.values.reduce(diskBytes) { $0 - $1.diskBytes } ?? diskBytes }

  /// What deleting only this entry achieves.
  package var ownGain: UseOrder.Gain {
    let bytes = ownBytes
    return UseOrder.Gain(folderBytes: bytes, diskBytes: bytes, inodes: inodes - Int64(details?.linked.count ?? 0))
  }

  package func path(touchedBy touch: FileTimes.Touch) -> FolderPath {
    details?.touched[touch] ?? parts.first?.path ?? path
  }

  /// The folder under which a report lists it: its cache, or the folder that is kept.
  package var place: FolderPath { tool?.path ?? FolderPath(path.prefix(Int(placeLength))) }

  /// Whether it is in this place, without a copy of the path.
  func isIn(_ place: FolderPath) -> Bool {
    guard let tool else { return place.count == placeLength && path.starts(with: place) }
    return tool.path == place
  }

  /// Whether it is a build folder with units in it, which a walk returns apart from the rest.
  package var isScatteredBuildFolder: Bool { membership?.isScatteredBuildFolder == true }

  /// See `Membership.enclosingBuildFolder`. A unit that is one plain file has no membership.
  package var enclosingBuildFolder: FolderPath? { membership.map(\.enclosingBuildFolder) ?? tool?.whole?.key }

  package var hasPointers: Bool { membership?.unit?.pointers != nil }

  /// Whether other entries decide if this one goes, or what its deletion frees. That shows only at the end of a walk.
  package var dependsOnOthers: Bool {
    if hasLinks || hasPointers { return true }
    guard let tool else { return false }
    return tool.layout.whole != nil && !tool.layout.units.isEmpty
  }

  /// Whether it is a folder that the walk has not entered, and whose size a report should have.
  package var isUnmeasuredFolder: Bool {
    guard isDirectory, inodes == 1 else { return false }
    switch protection {
    case .notAUnit, .partOutside, .checkout, .personalFolder, .irreplaceable, .tracked, .unknownCheckout: return true
    default: return false
    }
  }

  /// The last time at which it was unpacked or linked; 0 if its times show neither. A tool unpacks its packages with their old
  /// dates, and links files without a read.
  var arrival: Int64 {
    guard let membership, let unit = membership.unit else { return times.unpacked }
    let isPackage = isDirectory && !membership.isBuildFolder && !membership.isOfRunner
    return isPackage || unit.isUsedByLinks ? times.changed : times.unpacked
  }

  /// The latest use that its times show, for the order of use.
  package var lastUseByTimes: Int64 {
    // A unit ranks by the same times as its build folder, which a copy or `chmod -R` does not make recent.
    let ranksAsBuildFolder = membership?.enclosingBuildFolder != nil
    let ownUse = times.pastUse ?? max(times.accessed, times.written, ranksAsBuildFolder ? times.unpacked : arrival)
    guard let latestUseOfUnits else { return ownUse }
    return max(ownUse, SpaceLedger.useOfBuildFolder(withUnitUsedAt: latestUseOfUnits))
  }

  /// The same without the times that a backup may have set.
  package var lastWrite: Int64 { min(times.written, times.pastUse ?? .max) }

  /// Adds another part of the same unit.
  package mutating func merge(_ other: FolderEntry) {
    add(other)
    (isDirectory, obstacle) = (isDirectory || other.isDirectory, obstacle ?? other.obstacle)
    let own = ownDetails()
    for part in other.parts where part.path != own.parts.first?.path {
      own.parts.insert(part, at: own.parts.lastIndex { $0.rank <= part.rank }.map { $0 + 1 } ?? 0)
    }
  }

  /// Adds a file or a folder to this directory. An inode counts once.
  package mutating func add(_ part: FolderEntry) {
    protection = protection ?? part.protection
    (sizeBytes, diskBytes, inodes) = (sizeBytes &+ part.sizeBytes, diskBytes + part.diskBytes, inodes + part.inodes)
    let own = ownDetails()
    if part.isOfAnotherUser { own.isOfAnotherUser = true }
    for (inode, file) in part.linked {
      guard var known = own.linked.updateValue(file, forKey: inode) else { continue }
      (sizeBytes, diskBytes, inodes) = (sizeBytes &- file.sizeBytes, diskBytes - file.diskBytes, inodes - 1)
      known.names += file.names
      own.linked[inode] = known.names < known.links ? known : nil
    }
    addTimes(of: part, to: own)
  }

  mutating func addTimes(of part: FolderEntry) { addTimes(of: part, to: ownDetails()) }

  private mutating func addTimes(of part: FolderEntry, to own: Details) {
    for touch in FileTimes.Touch.allCases where part.times[touch] > times[touch] {
      own.touched[touch] = part.path(touchedBy: touch)
    }
    times.pastUse = times.pastUse(with: part.times)
    times.lastReadInside = max(times.lastRead ?? 0, part.times.lastRead ?? 0)
    if part.times.accessed > times.accessed { times.isReadSinceChange = part.times.isReadSinceChange }
    times.modified = max(times.modified, part.times.written)
    times.accessed = max(times.accessed, part.times.accessed)
    times.changed = max(times.changed, part.times.changed)
    times.unpacked = max(times.unpacked, part.times.unpacked)
    times.ownRead = max(times.ownRead, part.times.ownRead)
    times.hidesReads = times.hidesReads || part.times.hidesReads
  }
}
