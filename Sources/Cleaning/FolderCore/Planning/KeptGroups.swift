/// What stays in a folder although it is not known to be in use, by place and reason.
package struct KeptGroups: Sendable {
  package struct Group: Sendable {
    package let reason: KeepReason
    /// The folder that stays, or the cache in which these paths stay.
    package let place: FolderPath
    package let tool: ToolFolder?
    /// These paths are entries, so the totals of their cache include them.
    package let areEntries: Bool
    /// The group is all that lies at `place`, apart from the caches in it.
    package let isWholeFolder: Bool
    package fileprivate(set) var count = 0
    /// The largest of the paths.
    package fileprivate(set) var example: FolderPath
    /// The bytes that have been unused for each of `CleaningReport.Cache.idleDays`.
    package fileprivate(set) var idleBytes = SIMD3<Int64>()
    /// Only for what stays for lack of evidence.
    fileprivate(set) var content = KeptContent()
    fileprivate var exampleBytes: Int64 = -1
    fileprivate var ownBytes: Int64 = 0
    /// The blocks of the files with several links, by inode.
    fileprivate var linkedBytes: [UInt64: Int64] = [:]

    package var bytes: Int64 { linkedBytes.values.reduce(ownBytes, +) }

    /// Whether a short preview names it. The small files that a tool keeps beside its entries are not worth a line.
    var isWorthNaming: Bool {
      switch reason {
      case .protected(.irreplaceable): true
      case .protected(.notAUnit) where bytes >= ReportText.trifleBytes: true
      default: reason.explanation.mark != .well
      }
    }

    fileprivate mutating func offerExample(_ path: FolderPath, bytes: Int64) {
      let isBetter = bytes == exampleBytes ? path.lexicographicallyPrecedes(example) : bytes > exampleBytes
      guard isBetter else { return }
      example = path
      exampleBytes = bytes
    }

    mutating func add(_ other: Group) {
      count += other.count
      content.add(other.content)
      ownBytes += other.ownBytes
      idleBytes &+= other.idleBytes
      linkedBytes.merge(other.linkedBytes) { known, _ in known }
      offerExample(other.example, bytes: other.exampleBytes)
    }
  }

  private struct Key: Hashable {
    let reason: KeepReason
    let place: FolderPath
  }

  /// As much as a cache may exceed its limit by default.
  private static let strayShare: Int64 = 8

  package private(set) var groups: [Group] = []
  private var indexOfKey: [Key: Int] = [:]
  /// A walk meets the files of one group in a row.
  private var lastIndex = 0

  package init() {}

  /// The folders that stay as a whole.
  var folders: [Group] { groups.filter(\.isWholeFolder) }

  /// What stays for lack of evidence, the largest first.
  package var doubted: [Group] { byFolder.filter { $0.reason.doubt != nil } }

  /// All that is not an entry, apart from what the user has excluded and what has another keeper or disk.
  package var notEntries: [Group] {
    let others: [KeepReason] = [.protected(.excluded), .protected(.keptElsewhere), .protected(.mount)]
    return groups.filter { !$0.areEntries && !others.contains($0.reason) }
  }

  /// The bytes that a limit cannot touch. A tool's few settings and locks are not worth a failure.
  package var notEntryBytes: Int64 {
    let bytes = notEntries.reduce(0) { $0 + $1.bytes }
    let hasUndecided = notEntries.contains { $0.reason.doubt != nil || $0.tool?.hasNoEntries == true }
    return hasUndecided || bytes >= ReportText.trifleBytes ? bytes : 0
  }

  /// The files that are kept for their names, if they take more than settings and locks do. Broken uploads leave such files.
  package var largeProgramFiles: Group? {
    byReason.first { $0.reason == .protected(.programFile) && $0.bytes >= ReportText.trifleBytes }
  }

  /// Whether these kept bytes hold the folder above a size limit. A few strays do not count.
  package static func defeat(limitBytes: Int64, keptBytes: Int64, entryBytes: Int64) -> Bool {
    keptBytes > limitBytes / strayShare && keptBytes + entryBytes > limitBytes
  }

  /// The due entries that were in use at that moment.
  package var busyCount: Int { groups.filter { $0.reason.explanation.mark == nil }.reduce(0) { $0 + $1.count } }
  package var hasFault: Bool { groups.contains { $0.reason.explanation.mark == .fault } }

  /// One group for each reason, whatever the place. It leaves out the reasons that are about folders.
  package var byReason: [Group] {
    var merged: [KeepReason: Group] = [:]
    for group in groups where !group.reason.isAboutFolder {
      if merged[group.reason] == nil { merged[group.reason] = group } else { merged[group.reason]?.add(group) }
    }
    return merged.values.sorted { $0.example.lexicographicallyPrecedes($1.example) }
  }

  /// The groups whose reasons are about folders, the largest first.
  package var byFolder: [Group] {
    let sized = groups.filter(\.reason.isAboutFolder).map { (group: $0, bytes: $0.bytes) }
    let sorted = sized.sorted { one, other in
      guard one.bytes == other.bytes else { return one.bytes > other.bytes }
      return one.group.example.lexicographicallyPrecedes(other.group.example)
    }
    return sorted.map(\.group)
  }

  /// Whether a report names the folder around this path, and not the path itself.
  static func standsForFolder(_ reason: KeepReason, _ entry: FolderEntry) -> Bool {
    switch reason {
    case .protected(.doubted(let doubt)) where doubt.kind == .besideProjects: !entry.place.isEmpty
    case .protected(.doubted(let doubt)): !doubt.isAboutFile
    case .protected(.notAUnit): entry.tool?.hasNoEntries == true
    case .protected(.irreplaceable): entry.tool == nil
    default: reason.isAboutFolder
    }
  }

  package mutating func add(_ entry: FolderEntry, because reason: KeepReason, idleMilliseconds: Int64) {
    let isInLastGroup =
      lastIndex < groups.count && groups[lastIndex].reason == reason && entry.isIn(groups[lastIndex].place)
    if !isInLastGroup {
      let group = Group(
        reason: reason, place: entry.place, tool: entry.tool, areEntries: entry.protection == nil,
        isWholeFolder: Self.standsForFolder(reason, entry), example: entry.path)
      lastIndex = index(of: group)
    }
    groups[lastIndex].count += 1
    if let doubt = reason.doubt { groups[lastIndex].content.add(entry, namedDepth: doubt.isInCacheHome ? 1 : 0) }
    groups[lastIndex].ownBytes += entry.ownBytes
    groups[lastIndex].idleBytes &+= CleaningReport.Cache.idleBytes(of: entry.ownBytes, idleFor: idleMilliseconds)
    for (inode, file) in entry.linked { groups[lastIndex].linkedBytes[inode] = file.diskBytes }
    groups[lastIndex].offerExample(entry.path, bytes: entry.diskBytes)
  }

  mutating func add(_ other: KeptGroups) {
    for group in other.groups {
      if let known = indexOfKey[Key(reason: group.reason, place: group.place)] {
        groups[known].add(group)
      } else {
        _ = index(of: group)
      }
    }
  }

  mutating func remove(at place: FolderPath) {
    guard groups.contains(where: { $0.place == place }) else { return }
    let others = groups.filter { $0.place != place }
    self = KeptGroups()
    for group in others { _ = index(of: group) }
  }

  /// Adds the group unless its key is known.
  private mutating func index(of group: Group) -> Int {
    let key = Key(reason: group.reason, place: group.place)
    if let known = indexOfKey[key] { return known }
    indexOfKey[key] = groups.count
    groups.append(group)
    return groups.count - 1
  }
}
