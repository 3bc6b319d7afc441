import Primitives
import SidecarCore
import Synchronization

/// Has a sidecar on etcd write its hits before a limit reaches their entries, because the evictor cannot ask for them there.
/// The victims' age in the journal comes too late when a cache fills, or suddenly turns over faster.
final class TurnoverWatch: Sendable {
  private let context: SidecarContext
  private let turnovers = Mutex<[String: Turnover]>([:])

  init(context: SidecarContext) { self.context = context }

  func beginCount() {
    let canBeAsked = context.clock.isAlone || context.hitsElsewhere.withLock { $0 != nil }
    let limited = canBeAsked ? [] : context.caches.values.filter(\.hasLimitOnSpace)
    let now = context.clock.wallMilliseconds()
    turnovers.withLock { turnovers in
      let former = exchange(&turnovers, with: [:])
      for cache in limited {
        var turnover = former[cache.name] ?? Turnover()
        turnover.beginCount(at: now, windowMilliseconds: cache.policy.windowMilliseconds)
        turnovers[cache.name] = turnover
      }
    }
  }

  func count(_ entries: [OwedScan.Live]) {
    turnovers.withLock { turnovers in
      guard !turnovers.isEmpty else { return }
      for live in entries { turnovers[live.entry.cache]?.count(live.record) }
    }
  }

  func finishCount() {
    let turned = turnovers.withLock { turnovers in
      Array(turnovers.keys).filter { turnovers[$0]?.finishCount() == true }
    }
    let now = context.clock.monotonicMilliseconds()
    for name in turned { context.caches[name]?.endCovers(at: now) }
  }
}
