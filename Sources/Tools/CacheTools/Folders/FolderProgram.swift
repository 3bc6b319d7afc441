import CacheToolsCore
import Glibc
import HostSupport
import Primitives
import SidecarCore

/// Keeps the folder of a cache with a `root`, inside the sidecar's process: a `FolderKeeper` with a janitor.
package struct FolderProgram: Sendable {
  /// What the first comparison has found.
  package struct Survey: Sendable {
    package var hasDirectories: Bool
    package var entries: Int64
    package var bytes: Int64
    /// What has been unused for its TTL.
    package var dueEntries: Int64
    package var dueBytes: Int64
    /// How much more the size limits delete at once.
    package var excessBytes: Int64
    package var isShortOfInodes: Bool
    package var ttlMilliseconds: Int64
    /// Reads have left no trace, so all entries count as used now.
    package var lacksAccessTimes: Bool
    /// No janitor has worked in this folder before.
    package var isFirst: Bool

    package var deletesAtOnce: Bool { dueEntries > 0 || excessBytes > 0 || isShortOfInodes }
  }

  /// The person who has started `leasehold watch`.
  package protocol Owner: Sendable {
    func show(_ survey: Survey)
    /// Whether files may be deleted. It is asked again until it says yes, and must not wait.
    func agrees() -> Bool
    func say(_ line: String)
  }

  private static let pollMilliseconds: Int32 = 100
  private static let retryMilliseconds: Int64 = 2_000

  private let options: FolderKeeper.Options
  private let owner: (any Owner)?

  /// Without an owner, nobody can agree to the first deletions, so the files that are there then count as new.
  package init(cache: String, settings: FolderSettings, eventSocketPath: String, owner: (any Owner)?) {
    options = FolderKeeper.Options(cache: cache, eventSocketPath: eventSocketPath, settings: settings)
    self.owner = owner
  }

  package static func subscriber(of cache: String) -> String { "janitor-\(cache)" }

  /// Runs on the calling thread until `isStopped` returns true. After an error it starts again, and the cache is deaf meanwhile.
  package func run(
    isStopped: () -> Bool, report: @escaping (String) -> Void, hear: @escaping (FolderKeeper.Hearing) -> Void
  ) {
    while !isStopped() {
      do throws(JanitorError) { return try keep(isStopped, report, hear) } catch {
        hear(.listens(.folder(reason: error.description, remedy: Self.remedy(for: error))))
      }
      let end = monotonicMilliseconds() + Self.retryMilliseconds
      while monotonicMilliseconds() < end, !isStopped() { poll(nil, 0, Self.pollMilliseconds) }
    }
  }

  private static func remedy(for error: JanitorError) -> String {
    if case .subscription = error { return "stop the other janitor: a cache with a root has its own" }
    return "see that the cache's root is the right folder, and that this user may read and write it"
  }

  private func keep(
    _ isStopped: () -> Bool, _ report: @escaping (String) -> Void, _ hear: @escaping (FolderKeeper.Hearing) -> Void
  ) throws(JanitorError) {
    let settings = options.settings
    if let reason = FolderGuard.refusal(of: settings) { throw .unsuitable(settings.root, reason) }
    let isFirst = !FolderGuard.hasBeenKept(settings.root)
    var options = options
    if isFirst { options.firstAge = owner == nil && !settings.isDryRun ? .new : .byUse }
    let keeper = try FolderKeeper(options, report: report, hear: hear)
    defer { keeper.finish() }
    func tend(until isReached: () -> Bool) -> Bool {
      while !isStopped() {
        keeper.tend()
        if isReached() { return true }
        if !keeper.hasUrgentWork { poll(nil, 0, Self.pollMilliseconds) }
      }
      return false
    }
    // The trash marks a folder whose first start is over, so it is made only afterwards.
    if isFirst || owner != nil {
      guard tend(until: { keeper.result != nil }) else { return }
      if let survey = survey(keeper, isFirst: isFirst) { owner?.show(survey) }
    }
    guard tend(until: { !settings.isDryRun && owner?.agrees() != false }) else { return }
    var connection = JanitorConnection(
      JanitorConnection.Options(
        socketPath: options.eventSocketPath, name: Self.subscriber(of: options.cache), dryRunQuietMilliseconds: 0),
      janitor: try Janitor(
        Janitor.Options(cache: options.cache, settings), directory: CacheDirectory(path: settings.root), keeper: keeper,
        report: report), report: report)
    _ = try connection.run(isStopped: isStopped)
  }

  private func survey(_ keeper: FolderKeeper, isFirst: Bool) -> Survey? {
    guard let found = keeper.result, let policy = keeper.ledger.policy else { return nil }
    let (rest, disk) = (
      found.bytes - found.due.bytes, keeper.folder.directory.disk(trash: TrashQueue(), inodesPerEntry: 1)
    )
    var excess = policy.ownSize.map { rest > $0.highBytes ? rest - $0.lowBytes : 0 } ?? 0
    if let disk, let floor = policy.freeSpace?.bytes(ofDisk: disk.totalBytes) {
      excess = max(excess, min(rest, floor - disk.freeBytes))
    }
    let isShort = disk?.inodes.map { $0.free < policy.freeInodes?.bytes(ofDisk: $0.total) ?? 0 } ?? false
    return Survey(
      hasDirectories: keeper.folder.rules.hasDirectories, entries: found.entries, bytes: found.bytes,
      dueEntries: found.due.entries, dueBytes: found.due.bytes, excessBytes: excess,
      isShortOfInodes: isShort && found.entries > 0, ttlMilliseconds: policy.ttlMilliseconds,
      lacksAccessTimes: !options.settings.ignoresTimes
        && FileTimes.Recording(ofFolder: keeper.folder.directory.root) == .never,
      isFirst: isFirst)
  }
}
