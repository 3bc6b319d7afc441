import FolderCore
import Primitives

/// The keys of a cache without their records, for a scan that follows another while the kernel has reported every use. An entry
/// whose record and file are both as the earlier scan has left them needs no second comparison, and that is nearly every entry.
struct KnownKeys {
  /// When a scan has begun, by the store and by the wall clock.
  struct Moment {
    let revision: Int64
    let wallMilliseconds: Int64
  }

  enum Match {
    case unknown
    case unchanged
    /// Its record has to be read.
    case changed
  }

  /// If more than one in so many records have changed, reading all in their order is cheaper.
  private static let changedShare = 3

  /// The hashes of the keys that the walk has not met yet, by the state of their records.
  private var unchanged: Set<UInt64>
  private var changed: Set<UInt64> = []
  private let quietBeforeMilliseconds: Int64

  /// Nil if the records have to be read.
  init?(in host: any JanitorHost, since earlier: Moment, expectedEntries: Int) {
    var unchanged = Set<UInt64>(minimumCapacity: expectedEntries)
    var changed: Set<UInt64> = []
    let maxChanged = expectedEntries / Self.changedShare
    let revision = host.forEachKey { key, modRevision in
      if modRevision > earlier.revision { changed.insert(nameHash(key)) } else { unchanged.insert(nameHash(key)) }
      return changed.count <= maxChanged
    }
    guard revision != nil, changed.count <= maxChanged else { return nil }
    self.unchanged = unchanged
    self.changed = changed
    quietBeforeMilliseconds = earlier.wallMilliseconds - EntryFacts.toleranceMilliseconds
  }

  mutating func match(_ entry: FolderEntry) -> Match {
    let name = pathHash(entry.path)
    guard unchanged.remove(name) != nil else { return changed.remove(name) == nil ? .unknown : .changed }
    let isQuiet = max(entry.times.accessed, entry.times.changed) < quietBeforeMilliseconds
    // What keeps the others may change without a trace in their times.
    let isPlain = entry.membership == nil && !entry.hasLinks && entry.obstacle == nil
    return isQuiet && isPlain ? .unchanged : .changed
  }

  /// The keys that the walk has not met.
  func missing(in host: any JanitorHost) -> [Bytes] {
    guard !unchanged.isEmpty || !changed.isEmpty else { return [] }
    var keys: [Bytes] = []
    _ = host.forEachKey { key, _ in
      let name = nameHash(key)
      if unchanged.contains(name) || changed.contains(name) { keys.append(Bytes(Array(key))) }
      return true
    }
    return keys
  }
}
