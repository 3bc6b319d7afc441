import Primitives
import SpaceRule

/// What a pass over a folder has found, what it deletes, and what stays. A preview and a real run fill it in the same way.
package struct CleaningReport: Sendable {
  package struct Amount: Sendable {
    package var entries: Int64 = 0
    package var bytes: Int64 = 0

    package init(entries: Int64 = 0, bytes: Int64 = 0) {
      self.entries = entries
      self.bytes = bytes
    }

    /// `20 files (1.2 MiB)`
    package func text(_ noun: String) -> String { "\(Figures.count(entries, noun)) (\(Figures.bytes(bytes)))" }

    package static func += (sum: inout Amount, more: Amount) {
      sum.entries += more.entries
      sum.bytes += more.bytes
    }
  }

  /// The folder of one tool, a tagged folder, or the rest of the root.
  package struct Cache: Sendable {
    package static let idleDays: [Int64] = [7, 30, 90]

    package let place: FolderPath
    package let tool: ToolFolder?
    package fileprivate(set) var all = Amount()
    /// Its bytes are those that the disk gains.
    package fileprivate(set) var deleted = Amount()
    /// How much smaller the deletions make the folder.
    fileprivate var shrunkBytes: Int64 = 0
    /// The part of the deleted bytes that has been unused for each of `idleDays`.
    package fileprivate(set) var idleBytes = SIMD3<Int64>()
    /// The idle time of the deleted entry that was used last.
    fileprivate(set) var shortestIdleMilliseconds = Int64.max

    /// These bytes for each of `idleDays` that they have been unused.
    static func idleBytes(of bytes: Int64, idleFor milliseconds: Int64) -> SIMD3<Int64> {
      var idleBytes = SIMD3<Int64>()
      for step in idleDays.indices where milliseconds >= idleDays[step] * FileTimes.dayMilliseconds {
        idleBytes[step] = bytes
      }
      return idleBytes
    }
  }

  /// One entry, or one path that is not an entry.
  package struct Item: Sendable {
    package enum Outcome: Sendable {
      case deleted(Retention.Reason)
      case kept(KeepReason)
    }

    package let path: FolderPath
    let place: FolderPath
    package let bytes: Int64
    /// Nil for what is not an entry.
    package let idleMilliseconds: Int64?
    package let outcome: Outcome

    package var isDeleted: Bool { if case .deleted = outcome { true } else { false } }

    /// Deletions first, and the largest first.
    func precedes(_ other: Item) -> Bool {
      if isDeleted != other.isDeleted { return isDeleted }
      return bytes == other.bytes ? path.lexicographicallyPrecedes(other.path) : bytes > other.bytes
    }
  }

  /// Which entries the report has one by one. It always has the largest deletions.
  package enum Detail: Comparable, Sendable {
    case totals
    /// All but the entries that are not due.
    case decisions
    case everything
  }

  private static let largestCount = 10

  package let detail: Detail
  package private(set) var caches: [Cache] = []
  package var kept = KeptGroups()
  /// The part of the deletions that is past the TTL.
  package private(set) var expired = Amount()
  /// How many of these came into the folder within the TTL.
  package private(set) var copiedCount: Int64 = 0
  /// The part of the deletions that has lost a file which it names, and one of these entries.
  package private(set) var incomplete = Amount()
  private(set) var incompleteExample: Item?
  private var freedInodes: Int64 = 0
  /// The old empty folders and dangling links that are deleted.
  package var debrisCount = 0
  /// The patterns of `exclude` that have protected something.
  package var matchedPatterns: Set<String> = []
  /// Whether the access time of any entry shows a read.
  package private(set) var showsReads = false
  /// Whether an entry went for space although `relatime` may have hidden a later read of it.
  package private(set) var isOrderUncertain = false
  private(set) var largest: [Item] = []
  private var items: [Item] = []
  private var indexOfPlace: [FolderPath: Int] = [:]
  /// A walk meets the entries of one cache in a row.
  private var lastIndex = 0

  package init(detail: Detail = .totals) { self.detail = detail }

  package var all: Amount { caches.reduce(into: Amount()) { $0 += $1.all } }
  package var deleted: Amount { caches.reduce(into: Amount()) { $0 += $1.deleted } }
  /// The size of the entries that stay.
  package var remainingBytes: Int64 { caches.reduce(0) { $0 + $1.all.bytes - $1.shrunkBytes } }
  /// What the disk gains by the deletions.
  package var gain: UseOrder.Gain { UseOrder.Gain(diskBytes: deleted.bytes, inodes: freedInodes) }
  package var deletesAnything: Bool { deleted.entries > 0 || debrisCount > 0 }

  /// The entries that neither a profile nor a tag of their own speaks for.
  package var restOfRoot: Cache? { caches.first { $0.place.isEmpty && $0.tool == nil } }

  /// All entries of each tool, by its name.
  package var amountsByTool: [(tool: String, amount: Amount)] {
    var amounts: [String: Amount] = [:]
    for cache in caches {
      if let name = cache.tool?.profile.name { amounts[name, default: Amount()] += cache.all }
    }
    return amounts.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
  }

  /// The entries one by one, as far as `detail` asks for them, and the paths that are not entries.
  package var list: [Item] {
    let notEntries = kept.folders.map { group in
      Item(
        path: group.place, place: group.place, bytes: group.bytes, idleMilliseconds: nil, outcome: .kept(group.reason))
    }
    return (items + notEntries).sorted { $0.precedes($1) }
  }

  // MARK: One entry

  /// Call it once for each entry. `bytes` may leave out files with several links, for `addSharedBlocks`.
  package mutating func count(_ entry: FolderEntry, bytes: Int64) {
    caches[index(of: entry)].all += Amount(entries: 1, bytes: bytes)
    if entry.times.showsRead { showsReads = true }
  }

  package mutating func addSharedBlocks(_ blocks: SharedBlocks) {
    for (place, bytes) in blocks.bytesByPlace {
      if let index = indexOfPlace[place] { caches[index].all.bytes += bytes }
    }
  }

  package mutating func delete(
    _ entry: FolderEntry, because reason: Retention.Reason, gain: UseOrder.Gain, _ retention: Retention
  ) {
    let idle = retention.idleMilliseconds(of: entry)
    let index = index(of: entry)
    let amount = Amount(entries: 1, bytes: gain.diskBytes)
    caches[index].deleted += amount
    caches[index].shrunkBytes += gain.folderBytes
    freedInodes += gain.inodes
    caches[index].shortestIdleMilliseconds = min(idle, caches[index].shortestIdleMilliseconds)
    caches[index].idleBytes &+= Cache.idleBytes(of: gain.diskBytes, idleFor: idle)
    if reason == .expired, let ttl = retention.ttlMilliseconds {
      expired += amount
      if entry.times.changed > retention.nowMilliseconds - ttl { copiedCount += 1 }
    }
    if reason == .leastRecentlyUsed, retention.mayHideRecentRead(of: entry) { isOrderUncertain = true }
    let item = Item(
      path: entry.path, place: caches[index].place, bytes: gain.diskBytes, idleMilliseconds: idle,
      outcome: .deleted(reason))
    addToLargest(item)
    if case .incomplete = reason {
      incomplete += amount
      incompleteExample = incompleteExample ?? item
    }
    if detail >= .decisions { items.append(item) }
  }

  /// Records an entry that stays, or a path that is not an entry.
  package mutating func keep(_ entry: FolderEntry, because reason: KeepReason, _ retention: Retention) {
    if reason == .notDue, detail < .everything { return }
    if reason == .protected(.notAnEntry) { return }
    if reason != .notDue { kept.add(entry, because: reason, idleMilliseconds: retention.idleMilliseconds(of: entry)) }
    guard detail >= .decisions, !KeptGroups.standsForFolder(reason, entry) else { return }
    let idle = entry.protection == nil ? retention.idleMilliseconds(of: entry) : nil
    items.append(
      Item(path: entry.path, place: entry.place, bytes: entry.diskBytes, idleMilliseconds: idle, outcome: .kept(reason))
    )
  }

  /// Records the deletion of entries for which `dependsOnOthers` holds. `found` has the links of all entries of the folder.
  /// A build folder comes with all that is in it, and its units are not among the entries.
  package mutating func deleteTogether(_ entries: [DueEntry], found: SharedBlocks, _ retention: Retention) {
    var deletedBlocks = SharedBlocks()
    for one in entries { deletedBlocks.add(one.entry) }
    for one in entries {
      var gain = deletedBlocks.gain(of: one.entry)
      gain.folderBytes = found.gain(of: one.entry).folderBytes
      if one.entry.isScatteredBuildFolder {
        mergeUnits(ofBuildFolder: one.entry)
        gain.folderBytes = one.entry.diskBytes
      }
      delete(one.entry, because: one.due.reason, gain: gain, retention)
    }
  }

  /// A build folder that goes whole is one entry of its whole size, whatever has been recorded about the units in it.
  private mutating func mergeUnits(ofBuildFolder entry: FolderEntry) {
    let place = entry.place
    caches[index(of: entry)].all = Amount(entries: 1, bytes: entry.diskBytes)
    kept.remove(at: place)
    items.removeAll { $0.place == place }
  }

  /// Files that refer to a deleted entry are deleted as parts of it, so they do not stay.
  package mutating func removeKeptItems(at paths: Set<FolderPath>) {
    items.removeAll { !$0.isDeleted && paths.contains($0.path) }
  }

  private mutating func addToLargest(_ item: Item) {
    if largest.count == Self.largestCount {
      guard let smallest = largest.last, item.precedes(smallest) else { return }
      largest.removeLast()
    }
    largest.insert(item, at: largest.firstIndex(where: item.precedes) ?? largest.count)
  }

  private mutating func index(of entry: FolderEntry) -> Int {
    let isInLastCache = lastIndex < caches.count && entry.isIn(caches[lastIndex].place)
    if !isInLastCache { lastIndex = index(of: entry.place, tool: entry.tool) }
    return lastIndex
  }

  private mutating func index(of place: FolderPath, tool: ToolFolder?) -> Int {
    if let known = indexOfPlace[place] { return known }
    indexOfPlace[place] = caches.count
    caches.append(Cache(place: place, tool: tool))
    return caches.count - 1
  }

  // MARK: Several reports

  /// Adds what another thread of the same pass has found.
  package mutating func add(_ part: CleaningReport) {
    for cache in part.caches { caches[index(of: cache.place, tool: cache.tool)].all += cache.all }
    addDeletions(of: part)
    kept.add(part.kept)
    matchedPatterns.formUnion(part.matchedPatterns)
    items += part.items.filter { !$0.isDeleted }
    showsReads = showsReads || part.showsReads
  }

  /// Adds what an earlier pass has deleted, and this one has therefore not found.
  package mutating func addEarlierPass(_ earlier: CleaningReport) {
    for cache in earlier.caches where cache.deleted.entries > 0 {
      let index = index(of: cache.place, tool: cache.tool)
      caches[index].all += Amount(entries: cache.deleted.entries, bytes: cache.shrunkBytes)
    }
    addDeletions(of: earlier)
  }

  private mutating func addDeletions(of other: CleaningReport) {
    for cache in other.caches where cache.deleted.entries > 0 {
      let index = index(of: cache.place, tool: cache.tool)
      caches[index].deleted += cache.deleted
      caches[index].shrunkBytes += cache.shrunkBytes
      caches[index].idleBytes &+= cache.idleBytes
      caches[index].shortestIdleMilliseconds = min(
        cache.shortestIdleMilliseconds, caches[index].shortestIdleMilliseconds)
    }
    expired += other.expired
    incomplete += other.incomplete
    incompleteExample = incompleteExample ?? other.incompleteExample
    copiedCount += other.copiedCount
    isOrderUncertain = isOrderUncertain || other.isOrderUncertain
    freedInodes += other.freedInodes
    debrisCount += other.debrisCount
    for item in other.largest { addToLargest(item) }
    items += other.items.filter(\.isDeleted)
  }
}
