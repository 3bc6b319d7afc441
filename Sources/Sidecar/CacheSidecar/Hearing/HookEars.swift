import HostSupport
import SidecarCore

/// Takes what hooks say about themselves: the lines that they read, and the faults that keep them from reading. `source`
/// is the path of a hook's log, socket or folder.
package protocol HookEars: AnyObject, Sendable {
  var clock: SidecarClock { get }

  /// Called when a hook begins to listen for a cache. `isBehind`: it has to catch up first. If the hook counted as working for
  /// a moment before that, the sidecar's downtime could become a gap.
  func listen(_ cache: String, source: String, prefix: String, kind: HookEar.Kind, isBehind: Bool)
  func change(_ cache: String, _ source: String, _ body: (inout HookEar?) -> Void)
}

extension HookEars {
  package func listen(_ cache: String, source: String, prefix: String, kind: HookEar.Kind = .log) {
    listen(cache, source: source, prefix: prefix, kind: kind, isBehind: false)
  }

  /// Called when a hook has ended. Its faults count no longer.
  package func unlisten(_ cache: String, source: String) { change(cache, source) { $0 = nil } }

  package func note(_ lines: LineTally, _ cache: String, source: String) {
    let now = clock.monotonicMilliseconds()
    change(cache, source) { $0?.note(lines, at: now) }
  }

  package func noteLog(_ cache: String, source: String, _ fault: HearingFault.LogFault?) {
    change(cache, source) { $0?.noteLog(fault) }
  }

  package func noteFolder(_ cache: String, source: String, _ fault: HearingFault?) {
    change(cache, source) { $0?.noteFolder(fault) }
  }

  /// `isBehind`: the log has lines that have waited for this sidecar.
  package func noteLog(_ cache: String, source: String, isBehind: Bool) {
    let now = clock.monotonicMilliseconds()
    change(cache, source) { $0?.noteLog(isBehind: isBehind, at: now) }
  }

  /// See `HookEar.hasEverything`.
  package func noteLog(_ cache: String, source: String, hasEverything: Bool) {
    change(cache, source) { $0?.noteLog(hasEverything: hasEverything) }
  }

  package func noteLoss(_ cache: String, source: String) {
    let now = clock.monotonicMilliseconds()
    change(cache, source) { $0?.noteLoss(at: now) }
  }
}

extension HearingFault {
  /// Says how to repair the fault. If permissions are the cause, it checks those of the file.
  package func remedy(at source: String, for cache: String?) -> String {
    if case .log(.notPermitted) = self, let remedy = FileAccess.remedy(source, .read) { return remedy }
    return remedy(for: cache)
  }
}
