import CommandSupport
import FolderCleaner
import FolderCore
import FolderIO
import Primitives

/// Finds the rows of `scan`. Each is a part of the preview of `clean`.
struct CacheSearch {
  struct Row {
    /// Nil unless a profile knows it.
    var tool: String?
    /// What it is, if it is not a tool's.
    var kind = "unknown"
    let place: String
    var entries: Int64 = 0
    var bytes: Int64 = 0
    /// The part of `bytes` that the tool's profile does not name as entries, such as a layout that it does not know.
    var unlistedBytes: Int64 = 0
    /// What has been unused for each of `Cache.idleDays`. A deleting `target` frees `unusedBytes`. Nil if it is not known.
    var idleBytes: SIMD3<Int64>?
    var seesReads = true
    var target: CleanTarget?
    /// What to do, if there is no target.
    var advice = ""
    /// Why it stays.
    var reason: String?
    var disk: Disk?
    var isUnwatchedRunner = false
    var holdsDownloads = false

    /// What has been unused for the TTL that suits the row's content.
    var unusedBytes: Int64 {
      let step = holdsDownloads ? CleaningReport.Cache.idleDays.firstIndex(of: CleanTarget.downloadDays) : 0
      return idleBytes?[step ?? 0] ?? 0
    }

    /// Why its command is a dry run.
    var doubt: String {
      let sentence = "cannot tell whether this is a cache"
      guard let reason, kind != "unknown" else { return sentence }
      return "\(sentence): \(reason)"
    }

    /// No command deletes in it, and the user has not asked about it.
    var isSideIssue: Bool { idleBytes == nil || target?.isDryRun == true && entries == 0 }

    /// Most of it is not made of entries, so nobody knows how much of it is unused.
    var isMostlyUnlisted: Bool { 2 * unlistedBytes > bytes }
  }

  struct Disk: Hashable {
    let pool: String
    let freeBytes: Int64
    let totalBytes: Int64
  }

  /// How Leasehold has come to a root, which decides what it may recommend there.
  private enum Origin: Equatable {
    /// `clean` treats the root as this search does: the user has named it, or it is the cache home.
    case asInClean
    /// A profile has the place. If nothing knows its content, nobody has said that it is a cache.
    case placeOfTool
    /// This tool's settings name it as a cache of plain blobs.
    case plainCache(tool: String)
    /// A data folder or a hidden folder. A build folder in it may be an installed program.
    case other

    func recommends(_ cache: CleaningReport.Cache) -> Bool {
      switch self {
      case .asInClean, .plainCache: true
      case .placeOfTool: cache.tool != nil
      case .other: cache.tool != nil && cache.tool?.layout.whole == nil
      }
    }
  }

  private(set) var rows: [Row] = []
  private let options: CleaningOptions
  /// Without it, the search only finds the caches.
  private let measuresUse: Bool

  init(_ options: CleaningOptions, measuresUse: Bool = true) {
    self.options = options
    self.measuresUse = measuresUse
  }

  mutating func add(named root: String) throws { try add(root, .asInClean, without: []) }

  /// A folder that cannot be scanned is reported, and stops nothing.
  mutating func addUsualPlaces() throws {
    let places = UsualPlaces(runners: measuresUse ? RunnerPlaces.find() : [])
    var roots = places.ofTools.map { ($0, Origin.placeOfTool) } + places.others.map { ($0, Origin.other) }
    if let cacheHome = places.cacheHome { roots.append((cacheHome, .asInClean)) }
    roots += places.plainCaches.map { ($0.key, .plainCache(tool: $0.value)) }
    for (root, origin) in roots {
      let inner = places.all.compactMap { $0.path(below: root) }.filter { !$0.isEmpty }
      do { try add(root, origin, without: inner) } catch let error as FolderError {
        if origin == .other { addRefused(root, error) } else { Console.complain(error.description.printable) }
      }
    }
  }

  /// `inner` are the folders in it that are roots themselves.
  private mutating func add(_ root: String, _ origin: Origin, without inner: [String]) throws {
    let keeper = FolderKeeper(of: root)
    var settings = try options.settings(root: root)
    let isRepository = origin == .asInClean && !settings.hasExplicitUnit && RootGuard.isCheckout(root)
    if isRepository { settings.unit = .projects }
    settings.isDryRun = true
    settings.opensNoEntries = keeper != nil
    settings.cleansRunners = true
    settings.excluded += inner.map { "/" + $0 }
    let cleaner = try FolderCleaner(settings, progress: cleaningProgress)
    cleaner.tracedReads = .preview
    let limits = CleaningRun.Limits(ttlMilliseconds: measuresUse ? Limits.defaultTTLMilliseconds : nil)
    ProgressLine.show { CleaningRun([cleaner], limits).preview() }
    if measuresUse, origin != .other { complain(about: cleaner) }
    var found = Self.rows(of: cleaner, origin, hasFlags: !options.words.isEmpty)
    for index in found.indices where isRepository { found[index].target?.isBuildFolder = true }
    for index in found.indices where keeper != nil {
      found[index].target = nil
      found[index].advice = keeper?.advice ?? ""
      found[index].isUnwatchedRunner = false
    }
    rows += found
    let keptElsewhere = cleaner.report.kept.groups.filter { $0.reason == .protected(.keptElsewhere) }.map(
      \.place.pathText)
    let watched = Set(FolderKeeper.watchedFolders(below: root) + keptElsewhere).subtracting(inner)
    for path in watched.sorted() where !watched.contains(where: { $0 != path && path.path(below: $0) != nil }) {
      // The folder of a watch may be gone.
      do { try add("\(root)/\(path)", .asInClean, without: []) } catch is FolderError { continue }
    }
  }

  /// A folder such as `.config` is never cleaned, but it is a part of the picture.
  private mutating func addRefused(_ path: String, _ error: FolderError) {
    guard measuresUse, let root = try? FolderRoot(path: path), let whole = root.measure([]) else { return }
    let reasonWithoutAdvice = String(error.reason.prefix { $0 != ":" })
    rows.append(Row(kind: "other", place: path, bytes: whole.diskBytes, reason: reasonWithoutAdvice, disk: Disk(root)))
  }

  private func complain(about cleaner: FolderCleaner) {
    for group in cleaner.report.kept.byReason
    where group.reason.explanation.mark == .fault || group.reason == .readsLeaveNoTrace {
      Console.complain(
        group.reason.sentence(about: cleaner.folder.root.shown(group.example), count: group.count).printable)
    }
  }

  // MARK: The rows of one root

  private static func rows(of cleaner: FolderCleaner, _ origin: Origin, hasFlags: Bool) -> [Row] {
    let root = cleaner.folder.root
    let report = cleaner.report
    let recommended = report.caches.filter(origin.recommends)
    var rows: [FolderPath: Row] = [:]
    for cache in recommended {
      var target = target(for: cache, in: root, hasFlags: hasFlags)
      let inner = recommended.filter { $0.place != cache.place && $0.place.isAtOrBelow(cache.place) }
      target.excluded = inner.map { root.shown($0.place) }.sorted()
      let isRest = cache.place.isEmpty && cache.tool == nil
      target.isDryRun =
        isRest && !cleaner.folder.rules.settings.hasExplicitUnit && cleaner.folder.restsOnUsersWord(report)
      target.holdsDownloads = cache.tool.map { $0.profile.content(of: $0.layout) } == .downloads
      rows[cache.place] = Row(
        tool: cache.tool?.profile.name, kind: cache.place.isEmpty ? "files" : "cache", place: root.shown(cache.place),
        entries: cache.all.entries, bytes: cache.all.bytes, idleBytes: cache.idleBytes, target: target,
        holdsDownloads: target.holdsDownloads)
      if isRest, case .plainCache(let tool) = origin {
        rows[cache.place]?.tool = tool
        rows[cache.place]?.target?.isDryRun = false
      }
    }
    for group in report.kept.groups.sorted(by: { $0.bytes > $1.bytes }) where !group.areEntries {
      guard group.reason != .protected(.keptElsewhere), group.reason != .protected(.excluded) else { continue }
      let isPartOfRoot =
        origin != .asInClean && rows[group.place] == nil && (group.tool == nil || group.tool?.layout.whole != nil)
      let place = isPartOfRoot ? [] : group.place
      if rows[place] == nil {
        rows[place] = row(for: group, at: root.shown(place), describesPlace: group.place == place)
        // `clean` takes only folders.
        if (try? root.status(place))?.isFolder != true { rows[place]?.target = nil }
      }
      rows[place]?.bytes += group.bytes
      if rows[place]?.isSideIssue == true { rows[place]?.idleBytes? &+= group.idleBytes }
      if case .protected(.notAUnit) = group.reason { rows[place]?.unlistedBytes += group.bytes }
    }
    for cache in report.caches where !origin.recommends(cache) {
      var row = rows[[]] ?? unknownRow(at: root.path)
      row.bytes += cache.all.bytes
      if row.isSideIssue { row.idleBytes? &+= cache.idleBytes }
      rows[[]] = row
    }
    for (place, row) in rows where row.tool != nil && root.runner(at: place) != nil {
      // Only `watch` sees the runner's jobs.
      rows[place]?.target = nil
      rows[place]?.reason = nil
      rows[place]?.isUnwatchedRunner = true
    }
    return rows.values.filter { $0.entries + $0.bytes > 0 }.map { row in
      var row = row
      row.seesReads = cleaner.seesReads
      row.disk = Disk(root)
      return row
    }
  }

  private static func unknownRow(at place: String) -> Row {
    Row(place: place, idleBytes: SIMD3(), target: CleanTarget(root: place, isDryRun: true, takesFlags: false))
  }

  private static func row(for group: KeptGroups.Group, at place: String, describesPlace: Bool) -> Row {
    guard describesPlace else { return unknownRow(at: place) }
    // Sources and credentials are certainly not a cache.
    let mayBeCache = group.reason.doubt.map { !$0.isAboutSources && $0.kind != .credentials } ?? false
    var row = mayBeCache && group.tool == nil ? unknownRow(at: place) : Row(place: place)
    if let tool = group.tool {
      row.tool = tool.profile.name
      row.advice = tool.profile.ownCleaner ?? ""
      if row.advice.isEmpty { row.reason = "it holds nothing that the tool's profile recognises as a cache entry" }
      if case .protected(.irreplaceable(let reason)) = group.reason { row.reason = reason }
      row.idleBytes = SIMD3()
    } else if group.reason == .protected(.checkout) {
      row.kind = "sources"
      row.reason = "it is a checkout; `scan` with its path shows any build folders"
    } else if group.isWholeFolder || !group.place.isEmpty {
      row.kind = group.reason.doubt?.label ?? "other"
      row.reason = group.reason.explanation.text
    } else if group.reason.doubt == nil {
      row.reason = group.reason.explanation.text
    }
    return row
  }

  private static func target(for cache: CleaningReport.Cache, in root: FolderRoot, hasFlags: Bool) -> CleanTarget {
    if cache.place.isEmpty { return CleanTarget(root: root.path) }
    // Flags may name paths below the root. And a tagged folder that goes whole would not if it were named.
    guard !hasFlags, let tool = cache.tool else { return CleanTarget(root: root.path, only: cache.place.pathText) }
    guard tool.layout.whole != nil else { return CleanTarget(root: root.shown(cache.place)) }
    // A root never goes itself.
    let name = FolderPath(cache.place.lastName).pathText
    return CleanTarget(root: root.shown(cache.place.parentPath), only: name, isBuildFolder: true)
  }
}

extension CacheSearch.Disk {
  fileprivate init?(_ root: FolderRoot) {
    guard let space = root.space else { return nil }
    self.init(pool: root.mount.pool, freeBytes: space.freeBytes, totalBytes: space.totalBytes)
  }
}
