import DeliveryCore
import HostSupport
import Keyspace
import Primitives
import Synchronization

/// The subscribers of all sidecars, as they are committed, and those that the policies name.
package final class SubscriberRoster: Sendable {
  /// Rung when evictions may have fewer subscribers to wait for.
  package let changes = Bell()
  /// The name of this node.
  package let node: String
  private let context: SidecarContext
  private let journal: JournalWriter
  private let committed = Mutex(SubscriberDirectory())
  /// By cache: see `JanitorNames`.
  private let janitorNames: Mutex<[String: String]> = Mutex([:])

  init(context: SidecarContext, journal: JournalWriter, node: String) {
    self.context = context
    self.journal = journal
    self.node = node
    takePolicies()
  }

  var directory: SubscriberDirectory { committed.withLock { $0 } }

  /// Only these subscribers. A change of a copy of `directory` would copy the records of all.
  func directory(of names: [String]) -> SubscriberDirectory {
    committed.withLock { committed in
      var part = SubscriberDirectory()
      for name in names { part.learn(committed.records[name], of: name, revision: committed.revision(of: name)) }
      part.learnRoster(revision: committed.rosterRevision)
      return part
    }
  }

  /// Evictions wait for the subscribers that a policy names, even if these have not subscribed yet.
  func takePolicies() {
    committed.withLock { committed in
      committed.policyNames = context.caches.mapValues { cache in
        Set(requiredNames(of: cache).map { cursorName($0, in: cache.name) })
      }
    }
    changes.ring()
  }

  /// The names in the cache's policy. `janitor-CACHE` means this process's own janitor, if it has one.
  package func requiredNames(of cache: SidecarCache) -> [String] {
    let plain: String = CacheRoots.janitor(of: cache.name)
    return cache.policy.subscribers.map { $0 == plain ? janitorName(of: cache) : $0 }
  }

  /// The name with which this process's janitor subscribes. With `scope=node`, its cursor has the node's name anyway.
  package func janitorName(of cache: SidecarCache) -> String {
    let taken: String? = cache.policy.scope == .node ? nil : janitorNames.withLock { $0[cache.name] }
    return taken ?? CacheRoots.janitor(of: cache.name)
  }

  func nameJanitor(_ name: String?, of cache: String) {
    janitorNames.withLock { $0[cache] = name }
    takePolicies()
  }

  /// The name under which a consumer's cursor is kept. With `scope=node`, each node has its own, and so has each
  /// attached sidecar.
  package func cursorName(_ name: String, in cache: String?, at attachedSidecar: String? = nil) -> String {
    cache.flatMap { context.caches[$0] }?.policy.scope == .node ? localName(name, at: attachedSidecar) : name
  }

  func localName(_ name: String, at attachedSidecar: String?) -> String { "\(name)@\(attachedSidecar ?? node)" }

  // MARK: Changes

  /// Takes over a record that the store has reported. Returns whether it differs from the known one.
  func learn(_ record: SubscriberRecord?, of name: String, revision: Int64) -> Bool {
    committed.withLock { $0.learn(record, of: name, revision: revision) }
  }

  func learnRoster(revision: Int64) { committed.withLock { $0.learnRoster(revision: revision) } }

  func note(_ change: AcknowledgementBatch.CursorChange, revision: Int64) {
    committed.withLock { committed in
      for (name, record) in change.records { committed.learn(record, of: name, revision: revision) }
      if change.isNew { committed.learnRoster(revision: revision) }
    }
  }

  /// Reads which callbacks have a `CallbackMark`. A new mark comes with a new revision of the roster.
  func readCallbackMarks() async throws(SidecarStoreError) {
    let prefix: Bytes = context.layout.nameExpiry(CallbackMark.prefix)
    let found = try await context.store.range(RangeQuery(.prefix(prefix)))
    let names: [CallbackName] = found.records.compactMap { stored in
      SubscriberRole(String(decoding: stored.key.array[prefix.count...], as: UTF8.self)).callback
    }
    committed.withLock { $0.learn(markedCallbacks: Set(names), revision: found.revision) }
  }

  /// Reads these records again, because another sidecar may have changed them.
  func reload(_ names: [String]) async throws(SidecarStoreError) {
    for name in names {
      let found = try await context.store.range(RangeQuery(.single(context.layout.subscriber(name))))
      let stored = found.records.first
      let revision = stored?.modRevision ?? found.revision
      _ = learn(try stored.map(record), of: name, revision: revision)
    }
  }

  /// Reads all subscribers, and returns the revision at which they were read. The roster comes last, because its
  /// revision says that all subscribers are known. Calls `onChange` for each record that differs from the known one.
  @discardableResult
  func readAll(
    onChange: (String, SubscriberRecord?) async -> Void = { _, _ in }
  ) async throws(SidecarStoreError) -> Int64 {
    let found = try await context.store.range(RangeQuery(.prefix(context.layout.allSubscribers)))
    try await readCallbackMarks()
    var names: Set<String> = []
    for stored in found.records where stored.key != context.layout.roster {
      let name = try name(of: stored.key)
      let record = try record(stored)
      names.insert(name)
      if learn(record, of: name, revision: stored.modRevision) { await onChange(name, record) }
    }
    for name in directory.records.keys where !names.contains(name) {
      if learn(nil, of: name, revision: found.revision) { await onChange(name, nil) }
    }
    if let roster = found.records.first(where: { $0.key == context.layout.roster }) {
      learnRoster(revision: roster.modRevision)
    }
    return found.revision
  }

  func name(of key: Bytes) throws(SidecarStoreError) -> String {
    guard let name = Bytes(key.array.dropFirst(context.layout.allSubscribers.count)).text else {
      throw .refused("the key of a subscriber is not UTF-8: \(key)")
    }
    return name
  }

  /// Decodes a subscriber's record. Sequence numbers from another journal have no meaning, so such a subscriber starts
  /// again at the beginning of this one.
  func record(_ stored: KeyRecord) throws(SidecarStoreError) -> SubscriberRecord {
    let record: SubscriberRecord
    do { record = try SubscriberRecord(decoding: stored.value) } catch {
      throw .refused("the record of subscriber \(try name(of: stored.key)) cannot be read: \(error)")
    }
    guard record.epoch != journal.epoch else { return record }
    let floor = journal.first - 1
    return SubscriberRecord(
      epoch: journal.epoch, scope: record.scope, start: floor + 1, cursor: SubscriberCursor(floor: floor),
      owner: record.owner)
  }
}
