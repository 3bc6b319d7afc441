import DeliveryCore
import HostSupport
import Keyspace
import Primitives
import Synchronization

/// Ends the names of subscribers with `expire=` that have been away for that long. Each sidecar confirms the subscribers
/// that it serves, and the evictor ends the others.
final class ExpiringNames: Sendable {
  private struct State {
    /// By name, as they were last read or written.
    var known: [String: NameExpiry] = [:]
    /// The names that have subscribed here since they were last confirmed. Between two polls, a name has no connection.
    var seen: Set<String> = []
  }

  private static let lookMilliseconds: Int64 = 5_000
  private static let temporaryRootMemoryMilliseconds: Int64 = 7 * 86_400_000

  private let context: SidecarContext
  private let state = Mutex(State())
  private let news = Bell()

  init(context: SidecarContext) { self.context = context }

  var names: Set<String> { state.withLock { Set($0.known.keys) } }

  /// Called for each subscription. An existing name keeps its time if the subscription gives none.
  func note(_ name: String, expiresAfter time: Int64?, isNew: Bool) async throws(SidecarStoreError) {
    let known = state.withLock { state in
      state.seen.insert(name)
      return state.known[name]
    }
    let key = context.layout.nameExpiry(name)
    if let time, isNew || known?.afterMilliseconds != time {
      let expiry = NameExpiry(afterMilliseconds: time, seenAtMilliseconds: try await context.store.leaseTime())
      _ = try await context.store.commit([Transition(operations: [.put(PutRequest(key, expiry.encoded()))])])
      state.withLock { $0.known[name] = expiry }
      news.ring()
    } else if time == nil, isNew, known != nil {
      _ = try await context.store.commit([Transition(operations: [.delete(DeleteRequest(.single(key)))])])
    }
  }

  /// A time under the janitors' common prefix, which is not a subscriber's name, remembers that temporary machines clean this
  /// cache. The janitor's own time stays until it is over, because the janitor may be returning just now.
  func noteTemporaryRoot(of cache: String) async throws(SidecarStoreError) {
    let name = CacheRoots.prefixOfAttachedJanitors(of: cache)
    try await note(name, expiresAfter: Self.temporaryRootMemoryMilliseconds, isNew: true)
  }

  /// Runs until it is cancelled, or until the store fails.
  func run(for hub: EventHub) async throws {
    while !Task.isCancelled {
      let hasMarks: Bool = !hub.directory.markedCallbacks.isEmpty
      if hasMarks || !hub.directory.records.isEmpty { try await look(hub) }
      if hasMarks { try await hub.roster.readCallbackMarks() }
      if let refresh = state.withLock({ $0.known.values.map(\.refreshMilliseconds).min() }) {
        try await context.clock.pause(min(refresh, Self.lookMilliseconds))
      } else {
        await news.wait(atMostMilliseconds: Self.lookMilliseconds, on: context.clock)
      }
    }
  }

  private func look(_ hub: EventHub) async throws {
    let prefix = context.layout.allNameExpiries
    let records = try await context.store.all(.prefix(prefix)).records
    let now = try await context.store.leaseTime()
    var known: [String: NameExpiry] = [:]
    var changes: [Transition] = []
    for stored in records {
      let name = String(decoding: stored.key.array[prefix.count...], as: UTF8.self)
      var expiry = try NameExpiry(decoding: stored.value)
      known[name] = expiry
      guard expiry.needsRefresh(at: now) else { continue }
      let isUnchanged = Comparison.isAt(stored.key, revision: stored.modRevision)
      let hasPolled = state.withLock { $0.seen.remove(name) != nil }
      if await hub.isConnectedHere(name) || hasPolled {
        expiry.seenAtMilliseconds = now
        changes.append(
          Transition(comparisons: [isUnchanged], operations: [.put(PutRequest(stored.key, expiry.encoded()))]))
      } else if expiry.isOver(at: now), context.metrics.snapshot.isEvictor {
        try await hub.end(name)
        known[name] = nil
        changes.append(
          Transition(comparisons: [isUnchanged], operations: [.delete(DeleteRequest(.single(stored.key)))]))
      }
    }
    if !changes.isEmpty { _ = try await context.store.commit(changes) }
    state.withLock { state in
      state.known = known
      state.seen.formIntersection(known.keys)
    }
  }
}
