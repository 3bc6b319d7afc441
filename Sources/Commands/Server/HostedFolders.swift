import CacheSidecar
import FolderCore
import FolderIO
import HostSupport
import Janitors
import Logging
import NIOPosix
import Primitives
import SidecarCore
import Synchronization

/// The part that `leasehold watch` has in the start of its node.
struct WatchSession {
  let owner: any JanitorProgram.Owner
  /// Called when the stored rules are known, before anything is evicted.
  let begin: @Sendable (Sidecar) async throws -> Void
}

/// The janitors of the caches that have a root, each on a thread of this process. They can change to another plan while the
/// sidecar runs.
final class HostedFolders: Sendable {
  private final class Running: Sendable {
    let settings: FolderSettings
    let thread = NIOThreadPool(numberOfThreads: 1)
    let isStopped = Atomic(false)

    init(_ settings: FolderSettings) { self.settings = settings }
  }

  private let sidecar: Sidecar
  private let eventsPath: String
  private let dataDirectory: String
  private let owner: (any JanitorProgram.Owner)?
  private let logger: Logger
  /// By cache.
  private let running = Mutex<[String: Running]>([:])

  /// Nothing expires in the plan's folders until `take` has started their janitors, and these have watched every folder.
  init(
    _ plan: SidecarPlan, _ sidecar: Sidecar, eventsPath: String, dataDirectory: String, watch: WatchSession?,
    logger: Logger
  ) {
    (self.sidecar, self.eventsPath, self.owner, self.logger) = (sidecar, eventsPath, watch?.owner, logger)
    self.dataDirectory = dataDirectory
    for (cache, settings) in plan.folders { listen(cache, settings) }
  }

  /// Caches that the plan does not have stay as they are. Call it when the event socket is open, and not concurrently.
  func take(_ plan: SidecarPlan) async {
    for cache in plan.policies.map(\.name) {
      let former = running.withLock { $0[cache] }
      guard former?.settings != plan.folders[cache] else { continue }
      if let former {
        await end(former)
        sidecar.hearing.unlisten(cache, source: former.settings.root)
        sidecar.actions.ownReads.setWatched(cache, false)
        sidecar.caches[cache]?.folder = nil
      }
      let next = plan.folders[cache].map { start(cache, $0) }
      running.withLock { $0[cache] = next }
    }
  }

  /// The last uses are still reported.
  func stop() async { for one in running.withLock({ $0 }).values { await end(one) } }

  private func end(_ one: Running) async {
    one.isStopped.store(true, ordering: .relaxed)
    do { try await one.thread.shutdownGracefully() } catch {
      preconditionFailure("a janitor's thread was stopped twice")
    }
  }

  private func listen(_ cache: String, _ settings: FolderSettings) {
    if let known = sidecar.caches[cache], known.folder == nil {
      known.folder = FolderLink(lengthLimitBytes: lengthLimit(of: known, settings)) { [unowned known] in
        known.rules
      } liveBytes: {
        [unowned known, unowned sidecar] in
        sidecar.totals(of: known).totals.liveBytes
      }
    }
    guard settings.kernel != .off else { return }
    sidecar.hearing.listen(cache, source: settings.root, prefix: "/", kind: .folder)
    sidecar.hearing.noteLog(cache, source: settings.root, isBehind: true)
    sidecar.actions.ownReads.setWatched(cache, true)
  }

  /// The size limit that a folder had when a release that counts blocks first found it in use. Counting blocks could evict
  /// most of such a cache at once. The file is empty for a folder that began with blocks, or has had another limit since.
  private func lengthLimit(of cache: SidecarCache, _ settings: FolderSettings) -> Int64? {
    let (file, limit) = ("\(dataDirectory)/length-limit-\(cache.name)", cache.policy.ownSize?.highBytes)
    let stored = try? WholeFile.text(file, maxBytes: Limits.maxConfigFileBytes)
    let kept = stored.map { Int64($0) == limit } ?? RootGuard.hasBeenKept(settings.root) ? limit : nil
    if case let text = kept.map(String.init) ?? "", text != stored,
      let reason = WholeFile.replace(file, with: Array(text.utf8))
    {
      logger.warning("the size limit may count lengths after the next start", metadata: ["reason": "\(reason)"])
    }
    return kept
  }

  /// An empty file marks a folder that was first kept with profiles.
  private func predatesProfiles(_ cache: String, _ settings: FolderSettings) -> Bool {
    let file = "\(dataDirectory)/profiles-\(cache)"
    guard !RootGuard.hasBeenKept(settings.root) else { return realPath(file) == nil }
    if let reason = WholeFile.replace(file, with: []) {
      logger.warning("the next start may need tools=on", metadata: ["reason": "\(reason)"])
    }
    return false
  }

  private func start(_ cache: String, _ settings: FolderSettings) -> Running {
    listen(cache, settings)
    let one = Running(settings)
    var program = JanitorProgram(cache: cache, root: settings.root, eventSocketPath: eventsPath)
    program.folder = settings
    program.folder.predatesProfiles = predatesProfiles(cache, settings)
    one.thread.start()
    one.thread.submit { [self, program] state in
      guard case .active = state, let link = sidecar.caches[cache]?.folder else { return }
      let control = JanitorProgram.Control(isStopped: { one.isStopped.load(ordering: .relaxed) }) { line in
        self.owner == nil ? self.logger.info("\(line)", metadata: ["cache": "\(cache)"]) : Console.say(line)
      }
      program.run(in: (link, { self.note($0, cache, settings) }), owner: owner, control)
    }
    return one
  }

  private func note(_ tracking: FolderMonitor.Tracking, _ cache: String, _ settings: FolderSettings) {
    let source = settings.root
    switch tracking {
    case .state(let fault) where settings.kernel == .off:
      // Without the kernel's reports, the folder is a hook only for as long as it has a fault to show.
      guard let fault else { return sidecar.hearing.unlisten(cache, source: source) }
      sidecar.hearing.listen(cache, source: source, prefix: "/", kind: .folder)
      sidecar.hearing.noteFolder(cache, source: source, fault)
    case .state(let fault):
      sidecar.hearing.noteFolder(cache, source: source, fault)
      sidecar.hearing.noteLog(cache, source: source, isBehind: false)
    case .uses(let count, let latest):
      let tally = LineTally(
        reports: UInt64(count), idle: 0, outside: 0, unreadable: 0, latestKey: "\(latest)", outsideExample: nil,
        unreadableExample: nil)
      sidecar.hearing.note(tally, cache, source: source)
    case .overflow:
      sidecar.metrics.countGaps(.kernel, 1)
      sidecar.hearing.noteLoss(cache, source: source)
    }
  }
}
