import Primitives
import SidecarCore
import TextFormats

/// A janitor's report on its cache's directory, sent from time to time and in `stat`:
///
///     {"op":"stat","janitor":{"cache":"c","root":"/cache","layout":"{key}","found":7,"absent":1,"waiting":0,
///       "fits":true,"disk":"fd00","free":123,"total":456,"trash":7},"live":16}
///
/// `live` asks for that many keys of live entries; the answer returns them as `live`.
package struct JanitorReport: Hashable, Sendable {
  /// The disk that holds the directory. The janitor measures it because the sidecar may have no access to it.
  package struct Disk: Hashable, Sendable {
    /// Identical for all directories on one disk of one machine.
    package var id: String
    /// Bytes that the cache may still write.
    package var freeBytes: Int64
    package var totalBytes: Int64
    /// Size of deleted files that are unlinked when their grace period ends.
    package var trashBytes: Int64
    /// The size of unlinked files that the disk does not show as free.
    package var unreleasedBytes: Int64 = 0
    /// The unused blocks that only root may use. Reports do not carry it.
    package var reservedBytes: Int64 = 0
    /// The last deletions have freed nothing, so the entries that a running build may need are spared.
    package var isStalled = false
    /// Nil on file systems without a fixed number of them.
    package var inodes: Inodes?

    package var freeWithTrashBytes: Int64 { Int64(clamping: Int128(freeBytes) + Int128(trashBytes)) }

    package func room(for resource: DiskResource) -> Room? {
      guard resource == .bytes else {
        return inodes.map { Room(free: $0.free, total: $0.total, trash: Int128($0.trash)) }
      }
      return Room(free: freeBytes, total: totalBytes, trash: Int128(trashBytes) + Int128(unreleasedBytes))
    }

    package init(id: String, freeBytes: Int64, totalBytes: Int64, trashBytes: Int64) {
      self.id = id
      self.freeBytes = freeBytes
      self.totalBytes = totalBytes
      self.trashBytes = trashBytes
    }
  }

  /// The bytes or the inodes of a disk. Each figure of a report may be as large as `Int64.max`.
  package struct Room: Sendable {
    let free: Int64
    let total: Int64
    /// What has been deleted, and is not free yet.
    let trash: Int128

    /// The trash counts as free.
    package var available: Int64 { available(withTrash: trash) }

    /// The same for a disk on which several caches have trash.
    func available(withTrash allTrash: Int128) -> Int64 { Int64(clamping: Int128(free) + allTrash) }
  }

  package struct Inodes: Hashable, Sendable {
    package var free: Int64
    package var total: Int64
    package var trash: Int64
    /// How many the deletion of an entry frees, on average.
    package var perEntry: Int64

    package var freeWithTrash: Int64 { Int64(clamping: Int128(free) + Int128(trash)) }

    package init(free: Int64, total: Int64, trash: Int64, perEntry: Int64) {
      (self.free, self.total, self.trash, self.perEntry) = (free, total, trash, perEntry)
    }
  }

  /// The usual time between two reports.
  package static let pauseMilliseconds: Int64 = 2_000

  package var cache: String
  package var root: String
  package var layout: String
  /// Evicted entries whose files existed, since the janitor's start.
  package var found: Int64
  /// Evicted entries whose files something else had already deleted.
  package var absent: Int64
  /// Evicted entries that are not acknowledged, because there is no proof that `root` and `layout` lead to the cache's
  /// files.
  package var waiting: Int64
  /// The paths that the janitor cannot delete or read.
  package var undeletable: Int64 = 0
  /// Whether `root` and `layout` lead to the cache's files; nil while that is unknown.
  package var fits: Bool?
  package var disk: Disk?
  /// Deleted objects that the bucket keeps as old versions.
  package var hidden: Int64 = 0
  package var duty = SpaceDuty.sidecar
  /// See `LimitWatch.isAboveHardMark`.
  package var isAboveHardMark = false
  /// It comes from a user's own program, which only measures its disk.
  package var isOfServer = false
  /// The sum of the sizes of the evicted blobs that a server has deleted since its start, if it counts them.
  package var deletedBytes: Int64?

  /// The server's blobs cannot be on the disk that is measured for them, so nothing is evicted for it.
  package var isOfWrongDisk: Bool { isOfServer && fits == false }

  package init(cache: String, root: String, layout: String) {
    self.cache = cache
    self.root = root
    self.layout = layout
    found = 0
    absent = 0
    waiting = 0
  }

  package func encode(into writer: inout JSONWriter) {
    writer.member("cache", cache)
    writer.member("root", root)
    writer.member("layout", layout)
    writer.member("found", found)
    writer.member("absent", absent)
    writer.member("waiting", waiting)
    if let fits { writer.member("fits", fits) }
    if undeletable > 0 { writer.member("undeletable", undeletable) }
    if hidden > 0 { writer.member("hidden", hidden) }
    if isAboveHardMark { writer.member("above_hard", true) }
    if isOfServer { writer.member("server", true) }
    if duty == .janitor { writer.member("keeps_space", true) }
    guard let disk else { return }
    writer.member("disk", disk.id)
    writer.member("free", disk.freeBytes)
    writer.member("total", disk.totalBytes)
    writer.member("trash", disk.trashBytes)
    if disk.unreleasedBytes > 0 { writer.member("unreleased", disk.unreleasedBytes) }
    if disk.isStalled { writer.member("stalled", true) }
    guard let inodes = disk.inodes else { return }
    writer.member("free_inodes", inodes.free)
    writer.member("total_inodes", inodes.total)
    writer.member("trash_inodes", inodes.trash)
    writer.member("entry_inodes", inodes.perEntry)
  }

  /// The report of a cache server: `{"op":"stat","disk":{"cache":"c","free":123,"total":456}}`.
  package init(diskOfServer fields: JSONValue) throws(OpFailure) {
    let given = try JanitorReport(fields: fields, named: "disk")
    guard let measured = given.disk, measured.totalBytes > 0, measured.freeBytes <= measured.totalBytes else {
      throw OpFailure(.badjson, "disk: give `free` and `total` in bytes; `total` must be above 0, and at least `free`")
    }
    self.init(cache: given.cache, root: given.root, layout: "")
    disk = measured
    deletedBytes = given.deletedBytes
    fits = true
    isOfServer = true
  }

  package init(fields: JSONValue, named field: String = "janitor") throws(OpFailure) {
    guard case .text(let cache)? = fields["cache"] else {
      throw OpFailure(.badjson, "\(field).cache: a string is required")
    }
    func text(_ name: String) -> String { if case .text(let text)? = fields[name] { text } else { "" } }
    func number(_ name: String) throws(OpFailure) -> Int64? {
      switch fields[name] {
      case nil, .null: return nil
      case .integer(let value) where value >= 0: return value
      default: throw OpFailure(.badjson, "\(field).\(name): must be a number that is 0 or greater")
      }
    }
    self.init(cache: cache, root: text("root"), layout: text("layout"))
    found = try number("found") ?? 0
    absent = try number("absent") ?? 0
    waiting = try number("waiting") ?? 0
    deletedBytes = try number("deleted")
    hidden = try number("hidden") ?? 0
    undeletable = try number("undeletable") ?? 0
    isAboveHardMark = fields["above_hard"] == .bool(true)
    isOfServer = fields["server"] == .bool(true)
    if fields["keeps_space"] == .bool(true) { duty = .janitor }
    if case .bool(let fits)? = fields["fits"] { self.fits = fits }
    guard let free = try number("free"), let total = try number("total") else { return }
    disk = Disk(id: text("disk"), freeBytes: free, totalBytes: total, trashBytes: try number("trash") ?? 0)
    disk?.unreleasedBytes = try number("unreleased") ?? 0
    disk?.isStalled = fields["stalled"] == .bool(true)
    guard let free = try number("free_inodes"), let total = try number("total_inodes") else { return }
    disk?.inodes = Inodes(
      free: free, total: total, trash: try number("trash_inodes") ?? 0, perEntry: try number("entry_inodes") ?? 1)
  }
}
