/// The entries of a watched folder that have a `hold`, with their last uses. The files' times do not show each read, and
/// neither does a lease.
package struct JobEntries: Sendable {
  package struct Item: Sendable {
    /// As it was last measured, without its links.
    package fileprivate(set) var entry: FolderEntry
    package fileprivate(set) var bytes: Int64
    /// A wall time.
    package fileprivate(set) var lastUse: Int64
  }

  /// A runner has far fewer. Further entries go by their times.
  private static let maxCount = 10_000

  package private(set) var items: [FolderPath: Item] = [:]

  package init() {}

  package mutating func weigh(_ entry: FolderEntry, bytes: Int64) {
    guard items[entry.path] != nil || items.count < Self.maxCount else { return }
    var item = Item(entry: entry, bytes: bytes, lastUse: lastUse(of: entry))
    item.entry.linked = [:]
    items[entry.path] = item
  }

  package mutating func noteUse(of path: FolderPath, at now: Int64) { if !items.isEmpty { items[path]?.lastUse = now } }

  /// After the clock was set back, a hold begins again.
  package mutating func limitUses(to now: Int64) {
    for (path, item) in items where item.lastUse > now { items[path]?.lastUse = now }
  }

  package mutating func remove(_ path: FolderPath) { if !items.isEmpty { items[path] = nil } }

  /// A backup may have set the other times of a known entry.
  package func lastUse(of entry: FolderEntry) -> Int64 {
    items[entry.path].map { max($0.lastUse, entry.lastWrite) } ?? entry.lastUseByTimes
  }
}
