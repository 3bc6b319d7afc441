/// A file, or a directory with all that is in it, as a walk has found it.
package struct FolderEntry: Sendable {
  /// A file with several hard links.
  package struct LinkedFile: Sendable {
    let links: Int
    let diskBytes: Int64
    /// How many of the links were found.
    var names = 1

    package init(links: Int, diskBytes: Int64) { (self.links, self.diskBytes) = (links, diskBytes) }
  }

  package let path: FolderPath
  package var isDirectory = false
  package var times: FileTimes
  /// The length, as `ls -l` shows it.
  package var sizeBytes: Int64 = 0
  /// The blocks, as `du` shows them.
  package var diskBytes: Int64 = 0
  package private(set) var inodes: Int64 = 1
  /// The files that also have names outside of this entry, by inode.
  package var linked: [UInt64: LinkedFile] = [:]
  package var protection: Protection?
  /// The system's reason why this user cannot delete it.
  package var obstacle: String?
  /// In a directory, the files with the latest times.
  private var touched: [FileTimes.Touch: FolderPath] = [:]

  package init(_ path: FolderPath, times: FileTimes = .none, protection: Protection? = nil) {
    (self.path, self.times, self.protection) = (path, times, protection)
  }

  /// The space that deleting only this entry frees.
  package var ownBytes: Int64 { linked.values.reduce(diskBytes) { $0 - $1.diskBytes } }

  package func path(touchedBy touch: FileTimes.Touch) -> FolderPath { touched[touch] ?? path }

  /// Adds a file or a folder to this directory. An inode counts once.
  package mutating func add(_ part: FolderEntry) {
    protection = protection ?? part.protection
    if let (inode, file) = part.linked.first, var known = linked.updateValue(file, forKey: inode) {
      known.names += 1
      return linked[inode] = known.names < known.links ? known : nil
    }
    (sizeBytes, diskBytes, inodes) = (sizeBytes &+ part.sizeBytes, diskBytes + part.diskBytes, inodes + 1)
    for touch in FileTimes.Touch.allCases where part.times[touch] > times[touch] { touched[touch] = part.path }
    if part.times.accessed > times.accessed { times.isReadSinceChange = part.times.isReadSinceChange }
    times.modified = max(times.modified, part.times.written)
    times.accessed = max(times.accessed, part.times.accessed)
    times.changed = max(times.changed, part.times.changed)
  }
}
