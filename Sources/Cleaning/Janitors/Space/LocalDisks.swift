import HostSupport
import JanitorCore
import Primitives
import Synchronization

/// The `SpaceLoop` that the janitors of one process share. It carries out the actions that concern their neighbours.
package final class LocalDisks: Sendable {
  struct State {
    var loop: SpaceLoop
    /// By cache. A separate janitor has none.
    var links: [String: JanitorLink] = [:]
  }

  /// See `JanitorCensus.process`. In containers, two processes may have the same ID.
  package static let process = String(UInt32.random(in: 0 ... .max), radix: 16)

  let state: Mutex<State>

  /// See `SpaceLoop.init`.
  package init(janitorCount: Int = 0) { state = Mutex(State(loop: SpaceLoop(janitorCount: janitorCount))) }

  /// Returns the actions that are left for this janitor, and how it stands.
  func step(_ event: SpaceEvent, of cache: String) -> (actions: [SpaceAction], status: SpaceStatus) {
    state.withLock { state in
      let actions = Self.step(event, of: cache, &state)
      return (actions, state.loop.status(of: cache))
    }
  }

  private static func step(_ event: SpaceEvent, of cache: String, _ state: inout State) -> [SpaceAction] {
    var actions: [SpaceAction] = []
    state.loop.step(event, of: cache, at: .now, into: &actions)
    var left: [SpaceAction] = []
    for action in actions {
      switch action {
      case .readViews:
        let caches = state.loop.neighbours(of: cache)
        let views = state.links.filter { caches.contains($0.key) }.mapValues(\.view)
        left += step(.viewsRead(views), of: cache, &state)
      case .wake(let other): state.links[other]?.wakeup.signal()
      case .prune(let other, let time): state.links[other]?.pruneBuildCache(usedUntilMilliseconds: time.milliseconds)
      default: left.append(action)
      }
    }
    return left
  }
}

extension JanitorLink {
  /// As far as a neighbour's plan needs it.
  var view: SidecarView {
    let rules = rules()
    var view = SidecarView(rules)
    view.nonEntryBytes = usage.withLock { $0.keptBytes(under: rules.policy.ownSize) }
    view.buildCache = buildCache.withLock { $0 }
    return view
  }
}
