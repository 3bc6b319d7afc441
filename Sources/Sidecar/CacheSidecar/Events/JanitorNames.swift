import DeliveryCore
import Keyspace
import Logging
import Primitives
import SidecarCore

/// Takes the names of this process's janitors in the store, so that no other machine subscribes under them.
package struct JanitorNames: Sendable {
  private static let maxRounds: Int = 16

  private let context: SidecarContext
  private let roster: SubscriberRoster
  private let naming: JanitorNaming
  private let logger: Logger

  package init(_ sidecar: Sidecar, _ naming: JanitorNaming, logger: Logger) {
    context = sidecar.context
    roster = sidecar.roster
    self.naming = naming
    self.logger = logger
  }

  /// `hosted` are the caches with a janitor in this process. The names of the other `caches` become free.
  package func take(for hosted: Set<String>, among caches: [String]) async throws(SidecarStoreError) {
    let present: Holders = try await read()
    for cache in caches {
      let held: String? = naming.heldName(in: cache, holders: present.byName)
      if !hosted.contains(cache) {
        if let held { _ = try await commit(.delete(DeleteRequest(.single(key(held)))), on: held, after: present) }
        roster.nameJanitor(nil, of: cache)
      } else if let held {
        roster.nameJanitor(held, of: cache)
      } else if context.caches[cache]?.policy.scope != .node {
        roster.nameJanitor(try await takeNewName(in: cache), of: cache)
      }
    }
  }

  /// Subscribes this process's janitors before their first scans. Other machines then never take the entries that these
  /// scans register for entries whose files are gone.
  package static func subscribe(for hosted: Set<String>, in sidecar: Sidecar) async throws(OpFailure) {
    guard !sidecar.context.clock.isAlone else { return }
    for cache in sidecar.caches.values where hosted.contains(cache.name) {
      var subscription: Subscription = Subscription(name: sidecar.roster.janitorName(of: cache))
      subscription.cache = cache.name
      let isKnown: Bool = sidecar.hub.directory.records[subscription.name] != nil
      let isDryRun: Bool = !sidecar.roster.requiredNames(of: cache).contains(subscription.name)
      if !isKnown, !isDryRun { _ = try await sidecar.hub.service(for: subscription) }
    }
  }

  private struct Holders {
    var byName: [String: JanitorHolder] = [:]
    var revisions: [String: Int64] = [:]
  }

  private func key(_ name: String) -> Bytes { context.layout.janitorHolder(name) }

  private func read() async throws(SidecarStoreError) -> Holders {
    let prefix: Bytes = context.layout.allJanitorHolders
    var holders: Holders = Holders()
    for stored in try await context.store.all(.prefix(prefix)).records {
      let name: String = String(decoding: stored.key.array[prefix.count...], as: UTF8.self)
      holders.byName[name] = JanitorHolder(value: stored.value)
      holders.revisions[name] = stored.modRevision
    }
    return holders
  }

  private func takeNewName(in cache: String) async throws(SidecarStoreError) -> String {
    for _ in 0..<Self.maxRounds {
      let present: Holders = try await read()
      let subscribers: Set<String> = Set(roster.directory.records.keys)
      let name: String = naming.newName(in: cache, holders: present.byName, subscribers: subscribers)
      if try await commit(.put(PutRequest(key(name), naming.holder.value)), on: name, after: present) { return name }
    }
    throw .unavailable("too many janitors of \(cache) start at the same time")
  }

  /// Returns false if another process has come first. A store without room needs its janitors most, so they start anyway.
  private func commit(
    _ operation: Operation, on name: String, after present: Holders
  ) async throws(SidecarStoreError) -> Bool {
    guard !context.store.figures.isStateBlocked else { return true }
    let isUnchanged: Comparison = .isAt(key(name), revision: present.revisions[name] ?? 0)
    let change: Transition = Transition(comparisons: [isUnchanged], operations: [operation])
    do throws(SidecarStoreError) {
      return try await context.store.commit([change])[0].revision != nil
    } catch {
      if case .unavailable = error, !naming.isAlone { throw error }
      logger.warning(
        "cannot store which machine has a janitor's name; the next start or reload tries again",
        metadata: ["subscriber": "\(name)", "reason": "\(error)"])
      return true
    }
  }
}
