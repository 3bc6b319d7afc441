import AdapterCore
import EngineAPI
import HostSupport
import JanitorCore
import Janitors
import SidecarCore

/// Prunes an engine's build cache. While the disk is short, it offers the records to the plan for that disk, so
/// that they have their place in the one order of use.
struct BuildCacheKeeper {
  /// An older engine measures all that it has for one list. The pause after that is this multiple of the time that it took.
  private static let restShare: Int64 = 20
  /// Docker 28 rounds the time of a prune down to a whole second. A prune that must reach a record asks for this much more.
  static let slackMilliseconds: Int64 = 1_100

  private(set) var prunedBytes: Int64 = 0
  private let monitor: EngineMonitor
  private var afterList = Pause()
  /// What is older and has survived a prune is needed by something else, so no plan may count on it again. It is a time
  /// on the monotonic clock.
  private var prunedUntil = Int64.min

  init(_ monitor: EngineMonitor) { self.monitor = monitor }

  /// podman's build cache consists of images.
  private var client: EngineClient? {
    guard monitor.isHearing, monitor.ledger.settings.prunesBuildCache, let client = monitor.session?.client else {
      return nil
    }
    return client.isPodman ? nil : client
  }

  private var state: BuildCache {
    get { monitor.host.link.buildCache.withLock { $0 } }
    nonmutating set { monitor.host.link.buildCache.withLock { $0 = newValue } }
  }

  /// Returns whether a plan has waited for this prune, so that the disk has to be measured again.
  mutating func pruneWhatIsDue() -> Bool {
    var isForPlan = false
    if case .due(let usedUntil) = state {
      monitor.wantPrune(ageMilliseconds: monotonicMilliseconds() - usedUntil - Self.slackMilliseconds)
      prunedUntil = usedUntil
      state = .unlisted
      isForPlan = true
    }
    guard let client, let age = monitor.pruneAgeMilliseconds.take() else { return isForPlan }
    do {
      prunedBytes &+= try client.pruneBuildCache(unusedForMilliseconds: age)
      monitor.status.pruneFailure = nil
    } catch {
      monitor.status.pruneFailure = error.description
    }
    return isForPlan
  }

  /// Call it when the planner has the latest measurement of the disk.
  mutating func noteDisk(isShort: Bool) {
    guard client != nil else {
      state = .listed([])
      return
    }
    guard isShort else {
      prunedUntil = .min
      state = .unlisted
      return
    }
    guard state == .unlisted || afterList.isOver else { return }
    let begun = Instant.steadyNow
    let records = prunableRecords()
    afterList = Pause(afterWorkSince: begun, share: Self.restShare)
    monitor.host.link.buildCache.withLock { state in
      if case .due = state { return }
      state = .listed(records)
    }
  }

  /// `clockShift` turns the times of the monotonic clock into others.
  func prunableRecords(clockShift: Int64 = 0) -> [BuildCache.Record] {
    guard let client else { return [] }
    let items: [EngineUsage.Item]
    do { items = try client.waiting(atMostSeconds: EngineMonitor.measurementSeconds).buildCache() } catch {
      monitor.status.pruneFailure = error.description
      return []
    }
    let now = monotonicMilliseconds()
    let wallNow = wallMilliseconds()
    return items.compactMap { item in
      guard !item.isInUse, item.bytes > item.sharedBytes, let wallUse = item.usedAtMilliseconds else { return nil }
      let usedAt = now - (wallNow - wallUse)
      guard usedAt > prunedUntil, now - usedAt >= monitor.ledger.settings.holdMilliseconds else { return nil }
      return BuildCache.Record(usedAtMilliseconds: usedAt + clockShift, bytes: item.bytes - item.sharedBytes)
    }
  }
}
