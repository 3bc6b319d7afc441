import CacheSidecar
import FolderCommands
import FolderCore
import FolderIO
import HostSupport
import Janitors
import LeaseholdAdapters
import LeaseholdServiceSupport
import Logging
import NIOPosix
import Primitives
import SidecarCore
import Synchronization

/// The janitors of the caches that have a root or an engine, each on a thread of this process.
final class HostedJanitors: CacheJanitors {
  private final class Running: Sendable {
    let store: HostedStore
    let thread = NIOThreadPool(numberOfThreads: 1)
    let isStopped = Atomic(false)

    let wakeup: Wakeup?

    init(_ store: HostedStore, _ wakeup: Wakeup?) {
      self.store = store
      self.wakeup = wakeup
    }
  }

  private let sidecar: any HostingSidecar
  private let eventsPath: String
  private let dataDirectory: String
  /// See `ReleaseMark.read`.
  private let hasEarlierData: Bool
  /// By cache: see `MountFile.firstStartMilliseconds`.
  private let firstStarts: [String: Int64]
  private let watch: WatchSession?
  private let disks: LocalDisks
  private let jobs: RunningJobs
  private let logger: Logger
  /// By cache.
  private let running = Mutex<[String: Running]>([:])

  init(
    _ plan: SidecarPlan, _ sidecar: any HostingSidecar, eventsPath: String, dataDirectory: String, watch: WatchSession?,
    hasEarlierData: Bool, logger: Logger
  ) {
    self.hasEarlierData = hasEarlierData
    (self.sidecar, self.eventsPath, self.watch, self.logger) = (sidecar, eventsPath, watch, logger)
    self.dataDirectory = dataDirectory
    disks = watch?.localDisks ?? LocalDisks()
    jobs = watch?.jobs ?? RunningJobs()
    firstStarts = plan.stores.reduce(into: [:]) { starts, one in
      let mark = ReleaseMark(root: one.value.source, cache: one.key, dataDirectory: dataDirectory)
      starts[one.key] = mark.copiedAtMilliseconds
    }
    for (cache, store) in plan.hostedStores { listen(cache, store) }
  }

  func take(_ plan: SidecarPlan) async {
    for cache in Set(plan.policies.map(\.name)).union(running.withLock { $0.keys }).sorted() {
      let former = running.withLock { $0[cache] }
      guard former?.store != plan.hostedStores[cache] else { continue }
      if let former {
        await end(former)
        sidecar.target.ears.unlisten(cache, source: former.store.source)
        sidecar.target.ownReads.setWatcher(of: cache, nil)
        sidecar.target.caches[cache]?.janitor = nil
      }
      let next = plan.hostedStores[cache].map { start(cache, $0) }
      running.withLock { $0[cache] = next }
    }
  }

  func stop() async {
    for one in running.withLock({ $0 }).values { await end(one) }
  }

  private func end(_ one: Running) async {
    one.isStopped.store(true, ordering: .relaxed)
    one.wakeup?.signal()
    do { try await one.thread.shutdownGracefully() } catch {
      preconditionFailure("a janitor's thread was stopped twice")
    }
  }

  private func listen(_ cache: String, _ store: HostedStore) {
    if let known = sidecar.target.caches[cache], known.janitor == nil {
      known.janitor = JanitorLink(
        lengthLimitBytes: lengthLimit(of: known, store), firstPass: watch?.console.watch[.firstPass]
      ) { [unowned known] in
        known.rules
      } liveBytes: {
        [unowned known, weak self] in
        self?.sidecar.liveBytes(of: known) ?? 0
      }
    }
    guard store.isHeard else { return }
    sidecar.target.ears.listen(cache, source: store.source, prefix: "/", kind: .folder, isBehind: true)
    sidecar.target.ownReads.setWatcher(of: cache, sidecar.target.caches[cache]?.janitor?.wakeup)
  }

  /// What a janitor keeps in the data directory.
  static func fileNames(of cache: String) -> [String] {
    [
      lengthLimitName(of: cache), ReleaseMark.nameOfCopy(for: cache), JudgementFile.name(of: cache),
      MountFile.name(of: cache),
    ]
  }

  private static func lengthLimitName(of cache: String) -> String { "length-limit-\(cache)" }

  /// The size limit that a folder had when a release that counts blocks first found it in use. Counting blocks could evict
  /// most of such a cache at once. The file is empty for a folder that began with blocks, or has had another limit since.
  private func lengthLimit(of cache: SidecarCache, _ store: HostedStore) -> Int64? {
    guard case .folder(let settings) = store else { return nil }
    let file = "\(dataDirectory)/\(Self.lengthLimitName(of: cache.name))"
    let limit = cache.policy.ownSize?.highBytes
    let stored = try? WholeFile.text(file, maxBytes: Limits.maxConfigFileBytes)
    let isSameLimit = stored.flatMap { Int64($0) } == limit
    let isFromEarlierRelease = stored == nil && withRelease(settings, of: cache.name).hadLimitOnLengths
    let kept = isSameLimit || isFromEarlierRelease ? limit : nil
    if case let text = kept.map(String.init) ?? "", text != stored,
      let reason = WholeFile.replace(file, with: Array(text.utf8))
    {
      logger.warning(
        """
        cannot write to the data directory: after the next start, the size limit may count file lengths instead of \
        disk blocks
        """,
        metadata: ["reason": "\(reason)"])
    }
    return kept
  }

  private func withRelease(_ given: FolderSettings, of cache: String) -> FolderSettings {
    let mark = ReleaseMark(root: given.root, cache: cache, dataDirectory: dataDirectory)
    var settings = given
    settings.release = mark.read(hasEarlierData: hasEarlierData)
    if let reason = mark.keepCopy(of: settings.release) {
      logger.warning(
        "cannot write to the data directory: at the next start, this cache may need the setting tools=on",
        metadata: ["reason": "\(reason)"])
    }
    return settings
  }

  /// A remedy in the words of a config file.
  private static func step(of remedy: Remedy, in cache: String) -> String {
    guard remedy.folder.isEmpty, let unit = remedy.unit else {
      return "move \(remedy.folder.pathText) out of the root, and make it the root of a cache of its own"
    }
    return "set `unit: \(unit)` for the cache \(cache), and reload"
  }

  private func start(_ cache: String, _ store: HostedStore) -> Running {
    listen(cache, store)
    let one = Running(store, sidecar.target.caches[cache]?.janitor?.wakeup)
    var program = JanitorProgram(cache: cache, root: store.source, eventSocketPath: eventsPath)
    if case .folder(let settings) = store {
      program.folder = withRelease(settings, of: cache)
      program.judgementFile = JudgementFile(cache: cache, dataDirectory: dataDirectory)
      program.mountFile = MountFile(cache: cache, dataDirectory: dataDirectory)
      // A dry run leaves no trace in its folder.
      if !settings.isDryRun { program.mountFile?.firstStartMilliseconds = firstStarts[cache] }
      program.mountFile?.formerFileSystem = watch?.console.watch[.fileSystem]
      program.remedyStep = { Self.step(of: $0, in: cache) }
      if let watch { program.remedyStep = watch.console.remedyStep }
    }
    program.name = sidecar.target.caches[cache].map(sidecar.janitorName)
    program.absentFolders = watch?.absentFolders ?? []
    program.expireMilliseconds = sidecar.janitorPatienceMilliseconds
    one.thread.start()
    one.thread.submit { [self, program] state in
      guard case .active = state, let known = sidecar.target.caches[cache], let link = known.janitor else { return }
      let control = JanitorProgram.Control(isStopped: { one.isStopped.load(ordering: .relaxed) }) { line in
        self.watch == nil ? self.logger.info("\(line)", metadata: ["cache": "\(cache)"]) : self.watch?.console.say(line)
      }
      let host = JanitorChannel(sidecar, known, link, store, disks: disks, jobs: jobs, watch: watch)
      switch store {
      case .folder: program.run(in: host, owner: watch?.console, control)
      case .engine(let address, let settings):
        program.run(engine: address, settings, in: host, owner: watch?.console, control)
      }
    }
    return one
  }
}
