import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Keeps the caches' pins, and the policy settings that were changed by the API, in step with the store. It reads them
/// at the start and when a policy changes, and follows the pins one by one. Settings from the API override those that a
/// cache was started with, one by one, and persist until they are removed.
package final class RulesKeeper: Sendable {
  private struct PinChange {
    let pin: Pin
    let isSet: Bool
    let revision: Int64

    func apply(to pins: inout PinBook) {
      if isSet { pins.insert(pin) } else { pins.remove(pin) }
    }
  }

  /// The changes that this sidecar has committed and the watch has not reported yet: by cache, in their order.
  private typealias OwnChanges = [String: [PinChange]]

  private enum RuleKey {
    case version
    case policy
    case pin(Pin)
  }

  private let context: SidecarContext
  private let logger: Logger
  private let roster: SubscriberRoster
  /// Rules change only under this lock: two loads must not mix an old configured policy with newer rules.
  private let ownChanges = Mutex(OwnChanges())
  private let isWatching = Atomic(false)
  private let loggedWarnings = Mutex<[String: [String]]>([:])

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
    let hasChanged = try ownChanges.withLock { own throws(SidecarStoreError) in try apply(found.records, &own) }
    if hasChanged { roster.takePolicies() }
    logNewWarnings()
    return found.revision
  }

  private func logNewWarnings() {
    for (name, cache) in context.caches {
      let warnings = cache.policy.warnings
      let logged = loggedWarnings.withLock { $0.updateValue(warnings, forKey: name) } ?? []
      for warning in warnings where !logged.contains(warning) {
        logger.warning("\(warning)", metadata: ["cache": "\(name)"])
      }
    }
  }

  /// Returns whether a policy has changed.
  private func apply(_ records: [KeyRecord], _ own: inout OwnChanges) throws(SidecarStoreError) -> Bool {
    var loaded = context.caches.mapValues { CacheRules(policy: $0.startPolicy) }
    for record in records {
      guard let (name, key) = parse(record.key), let place = loaded.index(forKey: name) else { continue }
      try read(record, key, of: name, into: &loaded.values[place])
    }
    var hasChanged = false
    for (name, var rules) in loaded {
      guard let cache = context.caches[name] else { continue }
      var current = cache.rules
      // A pin has overtaken this load, which may still bring a newly configured policy.
      if current.revision > rules.revision, current.overrides == rules.overrides {
        current.policy = rules.policy
        rules = current
      }
      if give(rules, to: cache, &own) { hasChanged = true }
    }
    return hasChanged
  }

  /// Adds the own changes that are newer than these rules. Returns whether the policy has changed.
  @discardableResult
  private func give(_ stored: CacheRules, to cache: SidecarCache, _ own: inout OwnChanges) -> Bool {
    var rules = stored
    own[cache.name]?.removeAll { $0.revision <= stored.revision }
    for change in own[cache.name] ?? [] { change.apply(to: &rules.pins) }
    return cache.take(rules)
  }

  /// Takes changes of pins from the watch. Returns false if all rules have to be loaded instead.
  private func follow(_ events: [KeyspaceEvent], _ own: inout OwnChanges) -> Bool {
    var pending: [String: PinChange] = [:]
    for event in events {
      guard let (name, key) = parse(event.record.key), let cache = context.caches[name] else { continue }
      var rules = cache.rules
      let revision = event.record.modRevision
      guard revision > rules.revision else { continue }
      switch key {
      case .policy: return false
      case .pin(let pin):
        guard pending[name] == nil else { return false }
        pending[name] = PinChange(pin: pin, isSet: event.kind == .put, revision: revision)
      case .version:
        guard let change = pending.removeValue(forKey: name), event.record.version == rules.changeCount + 1 else {
          return false
        }
        change.apply(to: &rules.pins)
        rules.revision = revision
        rules.changeCount = event.record.version
        give(rules, to: cache, &own)
      }
    }
    return pending.isEmpty
  }

  private func parse(_ key: Bytes) -> (cache: String, key: RuleKey)? {
    let path = key.array[context.layout.allRules.count...]
    guard let slash = path.firstIndex(of: UInt8(ascii: "/")),
      let name = String(validating: path[..<slash], as: UTF8.self)
    else { return nil }
    let rest = Bytes(Array(path[(slash + 1)...]))
    if rest == "v" { return (name, .version) }
    if rest == "policy" { return (name, .policy) }
    let pinned = Bytes(Array(rest.array.dropFirst(2)))
    if rest.hasPrefix("k/") { return (name, .pin(.key(pinned))) }
    return rest.hasPrefix("p/") ? (name, .pin(.prefix(pinned))) : nil
  }

  private func read(
    _ record: KeyRecord, _ key: RuleKey, of cache: String, into rules: inout CacheRules
  ) throws(SidecarStoreError) {
    switch key {
    case .version:
      rules.revision = record.modRevision
      rules.changeCount = record.version
    case .pin(let pin): rules.pins.insert(pin)
    case .policy:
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
      isWatching.store(true, ordering: .relaxed)
      defer { isWatching.store(false, ordering: .relaxed) }
      for try await batch in context.store.watch(
        prefix: context.layout.allRules, from: revision + 1, telling: .changes)
      where !batch.events.isEmpty {
        let isFollowed = ownChanges.withLock { follow(batch.events, &$0) }
        if !isFollowed { try await load() }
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
        let rules = cache.rules
        if rules.pins.has(pin) != isSet || rules.revision < stored?.modRevision ?? 0 { try await load() }
        return .unchanged
      }
      if isSet, cache.rules.pins.count >= Limits.maxPins { return .tooMany }
      let operation: Operation = isSet ? .put(PutRequest(key, Bytes())) : .delete(DeleteRequest(.single(key)))
      let unchanged = Comparison.isAt(key, revision: stored?.modRevision ?? 0)
      guard let revision = try await change(cache, [unchanged], operation) else { continue }
      try await take(PinChange(pin: pin, isSet: isSet, revision: revision), of: cache)
      return .changed
    }
    throw .unavailable("too many changes of this pin at the same time")
  }

  /// The change holds here at once. The rules get its revision from the watch, which also has the changes in between.
  private func take(_ change: PinChange, of cache: SidecarCache) async throws(SidecarStoreError) {
    ownChanges.withLock { own in
      own[cache.name, default: []].append(change)
      own[cache.name]?.sort { $0.revision < $1.revision }
      give(cache.rules, to: cache, &own)
    }
    if !isWatching.load(ordering: .relaxed) { try await load() }
  }

  /// Commits the operation with a new version of the rules, so that decisions based on the old rules fail.
  /// Returns its revision; nil if a comparison has failed.
  private func change(
    _ cache: SidecarCache, _ comparisons: [Comparison], _ operation: Operation
  ) async throws(SidecarStoreError) -> Int64? {
    let version = Operation.put(PutRequest(context.layout.rulesVersion(of: cache.name), Bytes()))
    let transition = Transition(comparisons: comparisons, operations: [operation, version])
    return try await context.store.commit([transition])[0].revision
  }
}
