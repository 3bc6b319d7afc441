import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Keeps the caches' pins, and the policy settings that were changed by the API, in step with the store. It reads them
/// at the start and whenever a sidecar changes them. Settings from the API override those that a cache was started
/// with, one by one, and persist until they are removed.
package final class RulesKeeper: Sendable {
  private let context: SidecarContext
  private let logger: Logger
  private let roster: SubscriberRoster
  /// Two loads at the same time must not mix an old configured policy with newer rules.
  private let applying = Mutex(())

  private static let maxRounds = 16

  init(context: SidecarContext, roster: SubscriberRoster, logger: Logger) {
    self.roster = roster
    self.context = context
    self.logger = logger
  }

  func hasSubscribers(of cache: String) -> Bool { !roster.directory.waiters(for: .max, cache: cache).isEmpty }

  /// Loads the current rules. Returns the revision at which they were read.
  @discardableResult
  func load() async throws(SidecarStoreError) -> Int64 {
    let found = try await context.store.all(.prefix(context.layout.allRules))
    let hasChanged = try applying.withLock { _ throws(SidecarStoreError) in try apply(found.records) }
    if hasChanged { roster.takePolicies() }
    return found.revision
  }

  /// Returns whether a policy has changed.
  private func apply(_ records: [KeyRecord]) throws(SidecarStoreError) -> Bool {
    let layout = context.layout
    var loaded = context.caches.mapValues { CacheRules(policy: $0.startPolicy) }
    for record in records {
      let path = record.key.array[layout.allRules.count...]
      guard let slash = path.firstIndex(of: UInt8(ascii: "/")),
        let name = String(validating: path[..<slash], as: UTF8.self), var rules = loaded[name]
      else { continue }
      try read(record, Bytes(Array(path[(slash + 1)...])), of: name, into: &rules)
      loaded[name] = rules
    }
    var hasChanged = false
    for (name, rules) in loaded where context.caches[name]?.take(rules) == true { hasChanged = true }
    return hasChanged
  }

  private func read(
    _ record: KeyRecord, _ rest: Bytes, of cache: String, into rules: inout CacheRules
  ) throws(SidecarStoreError) {
    if rest == "v" {
      rules.revision = record.modRevision
    } else if rest.hasPrefix("k/") {
      rules.pins.insert(.key(Bytes(Array(rest.array.dropFirst(2)))))
    } else if rest.hasPrefix("p/") {
      rules.pins.insert(.prefix(Bytes(Array(rest.array.dropFirst(2)))))
    } else if rest == "policy" {
      do {
        let overrides = try PolicyOverrides(decoding: record.value).settings
        rules.policy = try rules.policy.overlaid(by: overrides)
        rules.overrides = overrides
      } catch DecodingFailure.unknownVersion(let version) {
        // Without its overrides, the cache's entries would age by the wrong policy.
        throw .refused("the policy \(record.key) cannot be read: \(DecodingFailure.unknownVersion(version))")
      } catch {
        logger.error(
          "the stored policy conflicts with the configured one and is ignored",
          metadata: ["cache": "\(cache)", "error": "\(error)"])
      }
    }
  }

  /// Runs until cancelled.
  func run() async {
    await context.clock.retrying("rules: reading them again", logger) {
      let revision = try await load()
      for try await batch in context.store.watch(
        prefix: context.layout.allRules, from: revision + 1, deletesOnly: false)
      where !batch.events.isEmpty {
        try await load()
      }
      throw SidecarStoreError.unavailable("the watch on rules has ended")
    }
  }

  // MARK: Changes

  /// Overrides the settings that the cache was started with. An empty dictionary removes all overrides.
  func setPolicy(_ settings: [String: String], of cache: SidecarCache) async throws(SidecarStoreError) {
    let key = context.layout.policy(of: cache.name)
    let operation: Operation =
      settings.isEmpty
      ? .delete(DeleteRequest(.single(key))) : .put(PutRequest(key, PolicyOverrides(settings).encoded()))
    _ = try await change(cache, [], operation)
    try await load()
  }

  package enum PinOutcome { case changed, unchanged, tooMany }

  package func setPin(
    _ pin: Pin, _ isSet: Bool, of cache: SidecarCache
  ) async throws(SidecarStoreError) -> PinOutcome {
    let key = context.layout.pin(pin, of: cache.name)
    for _ in 0..<Self.maxRounds {
      let stored = try await context.store.get([key])[0]
      if (stored != nil) == isSet {
        // Another sidecar may have set it a moment ago.
        try await load()
        return .unchanged
      }
      if isSet, cache.rules.pins.count >= Limits.maxPins { return .tooMany }
      let operation: Operation = isSet ? .put(PutRequest(key, Bytes())) : .delete(DeleteRequest(.single(key)))
      let isDone = try await change(cache, [.isAt(key, revision: stored?.modRevision ?? 0)], operation)
      try await load()
      if isDone { return .changed }
    }
    throw .unavailable("too many changes of this pin at the same time")
  }

  /// Commits the operation with a new version of the rules, so that decisions based on the old rules fail.
  private func change(
    _ cache: SidecarCache, _ comparisons: [Comparison], _ operation: Operation
  ) async throws(SidecarStoreError) -> Bool {
    let version = Operation.put(PutRequest(context.layout.rulesVersion(of: cache.name), Bytes()))
    let transition = Transition(comparisons: comparisons, operations: [operation, version])
    return try await context.store.commit([transition])[0].revision != nil
  }
}
