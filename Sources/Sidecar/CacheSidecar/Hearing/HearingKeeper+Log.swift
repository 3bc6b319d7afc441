import Logging
import SidecarCore
import Synchronization

extension HearingKeeper {
  private static let repeatMilliseconds: Int64 = 3_600_000

  /// Logs each fault once, and again every hour while it lasts.
  func report(_ faults: [Fault], of cache: String) {
    let now = context.clock.monotonicMilliseconds()
    let (news, mended) = states.withLock { states -> ([Fault], [String]) in
      guard var own = states[cache] else { return ([], []) }
      defer { states[cache] = own }
      let news = faults.filter { fault in
        guard let logged = own.logged[fault.source] else { return true }
        return logged.fault.kind != fault.fault.kind || now - logged.at >= Self.repeatMilliseconds
      }
      let mended = own.logged.keys.filter { source in !faults.contains { $0.source == source } }.sorted()
      for source in mended { own.logged[source] = nil }
      for fault in news { own.logged[fault.source] = (fault.fault, now) }
      return (news, mended)
    }
    for fault in news {
      logger.error(
        "tracking of use is down: no entry of this cache expires until it works again",
        metadata: [
          "cache": "\(cache)", "source": "\(fault.source)", "reason": "\(fault.fault.reason)",
          "remedy": "\(remedy(fault, of: cache))",
        ])
    }
    for source in mended {
      logger.info("tracking of use works again", metadata: ["cache": "\(cache)", "source": "\(source)"])
    }
  }
}
