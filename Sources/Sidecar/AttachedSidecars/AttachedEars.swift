import AttachmentCore
import CacheSidecar
import HostSupport
import InsightCore
import Logging
import SidecarCore
import Synchronization

/// The state of an attached sidecar's hooks. The sidecar tells it to its member at each beat, and logs new faults.
final class AttachedEars: HookEars {
  let clock: SidecarClock
  private let faults: FailureLog
  /// By cache and source.
  private let ears = Mutex<[String: [String: HookEar]]>([:])

  init(clock: SidecarClock, logger: Logger) {
    self.clock = clock
    faults = FailureLog(logger, level: .error)
  }

  func listen(_ cache: String, source: String, prefix: String, kind: HookEar.Kind, isBehind: Bool) {
    let now = clock.monotonicMilliseconds()
    change(cache, source) { ear in
      ear = HookEar(prefix: prefix, kind: kind)
      ear?.noteLog(isBehind: isBehind, at: now)
    }
  }

  func change(_ cache: String, _ source: String, _ body: (inout HookEar?) -> Void) {
    ears.withLock { body(&$0[cache, default: [:]][source]) }
  }

  func complete(_ news: inout Uplink.CacheNews) {
    let now = clock.monotonicMilliseconds()
    for (source, ear) in ears.withLock({ $0[news.cache] ?? [:] }).sorted(by: { $0.key < $1.key }) {
      var hook = Checkup.Hook(ear.kind, source: source, prefix: ear.prefix)
      hook.lines = ear.total
      hook.heardMilliseconds = ear.heardAtMilliseconds.map { max(0, now - $0) }
      if let fault = ear.fault(at: now) {
        let remedy = fault.remedy(at: source, for: news.cache)
        hook.fault = Checkup.Hook.Fault(reason: fault.reason, remedy: remedy)
        faults.note(
          "uses of a cache are not reported, so none of its entries expires",
          metadata: ["cache": "\(news.cache)", "source": "\(source)", "fault": "\(fault.kind)", "remedy": "\(remedy)"])
      }
      news.hooks.append(hook)
      // The syslog socket listens for every cache of the cluster, also for those of other machines.
      if ear.kind != .socket || ear.total.total > 0 { news.isInUse = true }
      if hook.fault != nil || ear.behindSinceMilliseconds != nil { news.isDeaf = true }
    }
  }
}
