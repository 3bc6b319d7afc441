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
    /// In a directory, the files with the latest times.
    var touched: [FileTimes.Touch: FolderPath] = [:]

    init(copying other: Details?) {
      if let other { (parts, linked, obstacle, touched) = (other.parts, other.linked, other.obstacle, other.touched) }
    }
  }

  /// For a unit, this is its key.
  package var path: FolderPath
  package var tool: ToolFolder?
  /// Nil for a plain file.
  package var membership: Membership?
  package var isDirectory = false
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

  private mutating func ownDetails() -> Details {
    if isKnownUniquelyReferenced(&details), let details { return details }
    let copy = Details(copying: details)
    details = copy
    return copy
  }

  /// The space that deleting only this entry frees.
  package var ownBytes: Int64 { linked.values.reduce(diskBytes) { $0 - $1.diskBytes } }

  package func path(touchedBy touch: FileTimes.Touch) -> FolderPath {
    details?.touched[touch] ?? parts.first?.path ?? path
  }

  /// How old it is when it is first seen. A tool unpacks files with their old times, and links them without a read.
  package func age(_ usual: FileTimes.Age) -> FileTimes.Age {
    usual == .byUse
      && membership?.unit.map { isDirectory && membership?.isBuildFolder != true || $0.isUsedByLinks } == true
      ? .byArrival : usual
  }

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
    for (inode, file) in part.linked {
      guard var known = own.linked.updateValue(file, forKey: inode) else { continue }
      (sizeBytes, diskBytes, inodes) = (sizeBytes &- file.sizeBytes, diskBytes - file.diskBytes, inodes - 1)
      known.names += file.names
      own.linked[inode] = known.names < known.links ? known : nil
    }
    for touch in FileTimes.Touch.allCases where part.times[touch] > times[touch] {
      own.touched[touch] = part.path(touchedBy: touch)
    }
    if part.times.accessed > times.accessed { times.isReadSinceChange = part.times.isReadSinceChange }
    times.modified = max(times.modified, part.times.written)
    times.accessed = max(times.accessed, part.times.accessed)
    times.changed = max(times.changed, part.times.changed)
  }
}
