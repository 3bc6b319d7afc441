import CLMDB

/// The runs into which the references with short keys are divided, by their ordinals. Each run is in the order of keys.
///
/// New keys are scattered. In a single tree of ten million, each would change a page of its own, and a commit would write
/// gigabytes. New references go only to the last run, and a commit begins another when that is full. So the pages that a
/// commit writes do not grow with the store. A start merges the runs (`DatabaseReader`), and a defragmentation stores the
/// result as one.
///
/// The first run is the database `keys`. All others share the database `runs`, where a key begins with the first ordinal of
/// its run. The map itself is not stored: a start counts the references.
struct RunMap: Sendable {
  struct Run: Sendable {
    var firstOrdinal: UInt64
    var count = 0
  }

  /// The first ordinal before a key in `runs`, big-endian.
  static let prefixBytes = 8

  /// Sorted by ordinal. Only the first may be empty.
  private(set) var runs = [Run(firstOrdinal: 0)]

  var hasSeveral: Bool { runs.count > 1 }

  /// Whether LMDB accepts the key behind a prefix. Otherwise all its references are in the first run.
  static func hasRoomForPrefix(_ keyCount: Int) -> Bool { keyCount + prefixBytes <= EngineLimits.maxKeyBytes }

  /// Call it before the references from `ordinal` on are added, and `removeEmpty` afterwards.
  mutating func beginRun(at ordinal: UInt64, ifLastHas count: Int) {
    guard let last = runs.last, last.count >= count, last.firstOrdinal < ordinal else { return }
    runs.append(Run(firstOrdinal: ordinal))
  }

  /// Counts a reference that is added (1) or removed (-1). Returns the first ordinal of its run.
  mutating func count(_ change: Int, at ordinal: UInt64, keyCount: Int) -> UInt64 {
    var (low, high) = (0, Self.hasRoomForPrefix(keyCount) ? runs.count - 1 : 0)
    while low < high {
      let middle = (low + high + 1) / 2
      if runs[middle].firstOrdinal <= ordinal { low = middle } else { high = middle - 1 }
    }
    runs[low].count += change
    return runs[low].firstOrdinal
  }

  mutating func removeEmpty() { runs.removeAll { $0.firstOrdinal > 0 && $0.count == 0 } }

  /// The map after a defragmentation.
  var merged: RunMap { RunMap(runs: [Run(firstOrdinal: 0, count: runs.reduce(0) { $0 + $1.count })]) }
}

extension Transaction {
  private static let runsName = "runs"

  /// The database `runs`; nil if no commit has needed it yet. Only one thread at a time may look it up.
  func findRuns() throws(LMDBFailure) -> MDB_dbi? {
    do { return try openDatabase(Self.runsName, flags: Database.keys.flags, creating: false) } catch {
      guard error.code == MDB_NOTFOUND else { throw error }
      return nil
    }
  }

  /// The same for a commit, which creates it if necessary.
  func openRuns() throws(LMDBFailure) -> MDB_dbi {
    try openDatabase(Self.runsName, flags: Database.keys.flags, creating: true)
  }
}
