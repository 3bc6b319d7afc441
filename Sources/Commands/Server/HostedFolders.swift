import CacheSidecar
import CacheTools
import CacheToolsCore
import Logging
import NIOPosix
import SidecarCore
import Synchronization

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
  private let owner: (any FolderProgram.Owner)?
  private let logger: Logger
  /// By cache.
  private let running = Mutex<[String: Running]>([:])

  /// Nothing expires in the plan's folders until `take` has started their janitors, and these have watched every folder.
  init(_ plan: SidecarPlan, _ sidecar: Sidecar, eventsPath: String, owner: (any FolderProgram.Owner)?, logger: Logger) {
    (self.sidecar, self.eventsPath, self.owner, self.logger) = (sidecar, eventsPath, owner, logger)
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
    guard settings.kernel != .off else { return }
    sidecar.hearing.listen(cache, source: settings.root, prefix: "/", kind: .folder)
    sidecar.hearing.noteLog(cache, source: settings.root, isBehind: true)
    sidecar.actions.ownReads.setWatched(cache, true)
  }

  private func start(_ cache: String, _ settings: FolderSettings) -> Running {
    listen(cache, settings)
    let one = Running(settings)
    let program = FolderProgram(cache: cache, settings: settings, eventSocketPath: eventsPath, owner: owner)
    one.thread.start()
    one.thread.submit { [self] state in
      guard case .active = state else { return }
      program.run(isStopped: { one.isStopped.load(ordering: .relaxed) }) { line in
        if let owner = self.owner { return owner.say(line) }
        self.logger.info("\(line)", metadata: ["cache": "\(cache)"])
      } hear: {
        self.note($0, cache, settings)
      }
    }
    return one
  }

  private func note(_ hearing: FolderKeeper.Hearing, _ cache: String, _ settings: FolderSettings) {
    let source = settings.root
    switch hearing {
    case .listens(let fault) where settings.kernel == .off:
      // Without the kernel's reports, the folder is a hook only for as long as it has a fault to show.
      guard let fault else { return sidecar.hearing.unlisten(cache, source: source) }
      sidecar.hearing.listen(cache, source: source, prefix: "/", kind: .folder)
      sidecar.hearing.noteFolder(cache, source: source, fault)
    case .listens(let fault):
      sidecar.hearing.noteFolder(cache, source: source, fault)
      sidecar.hearing.noteLog(cache, source: source, isBehind: false)
    case .heard(let count, let latest):
      let tally = LineTally(
        reports: UInt64(count), idle: 0, outside: 0, unreadable: 0, latestKey: "\(latest)", outsideExample: nil,
        unreadableExample: nil)
      sidecar.hearing.note(tally, cache, source: source)
    case .lost:
      sidecar.metrics.countGaps(.kernel, 1)
      sidecar.hearing.noteLoss(cache, source: source)
    }
  }
}
