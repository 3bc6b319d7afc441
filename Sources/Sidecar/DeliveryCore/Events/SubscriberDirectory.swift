import Primitives

/// Knows which subscribers must acknowledge which evictions, from each subscriber's committed record and the names in
/// policies.
///
/// An eviction waits for the names that the policy of its cache lists, and for every subscriber of that cache that was
/// not forgotten. If there are none, it stays pending. A requested deletion also waits for the cache's first callback.
///
/// Several sidecars may share the store. Changes by others arrive through a watch, and every change is guarded by the
/// revisions known here.
package struct SubscriberDirectory: Hashable, Sendable {
  package private(set) var records: [String: SubscriberRecord]
  /// The store revision at which each record is known, forgotten ones included.
  package private(set) var revisions: [String: Int64] = [:]
  /// Revision of the roster. Subscribers that are unknown here were added after it.
  package private(set) var rosterRevision: Int64 = 0
  /// Subscriber names by cache, from the policies. Evictions wait for them even if they have never subscribed.
  package var policyNames: [String: Set<String>]
  /// The callbacks that have a `CallbackMark`.
  package private(set) var markedCallbacks: Set<CallbackName> = []
  private var marksRevision: Int64 = 0

  package init(records: [String: SubscriberRecord] = [:], policyNames: [String: Set<String>] = [:]) {
    self.records = records
    self.policyNames = policyNames
  }

  /// Adds or replaces a record.
  package mutating func put(_ record: SubscriberRecord, for name: String) { records[name] = record }

  package mutating func forget(_ name: String) { records[name] = nil }

  /// Applies a record read from the store at this revision (nil: deleted). Returns false if something newer is known.
  @discardableResult
  package mutating func learn(_ record: SubscriberRecord?, of name: String, revision: Int64) -> Bool {
    guard revision >= revisions[name] ?? 0 else { return false }
    records[name] = record
    revisions[name] = revision
    return true
  }

  package mutating func learnRoster(revision: Int64) { rosterRevision = max(rosterRevision, revision) }

  /// Takes the callbacks with a mark, as they were read at this revision.
  package mutating func learn(markedCallbacks: Set<CallbackName>, revision: Int64) {
    guard revision >= marksRevision else { return }
    self.markedCallbacks = markedCallbacks
    marksRevision = revision
  }

  /// Whether one of the cache's callbacks has had a listener.
  package func hasCallback(in cache: String) -> Bool {
    records.keys.lazy.compactMap { SubscriberRole($0).callback }.contains { !$0.isForEngine && $0.cache == cache }
  }

  /// Whether all subscribers of this cache are callbacks in a dry run. Those of all caches, such as a CI engine, do not count.
  package func hasOnlyTrials(in cache: String) -> Bool {
    guard records.contains(where: { $0.value.scope == .cache(cache) && SubscriberRole($0.key).isTrial }) else {
      return false
    }
    return waiters(for: .max, cache: cache).allSatisfy {
      SubscriberRole($0).isTrial || records[$0]?.scope == .allCaches
    }
  }

  /// Whether the cache has a configured callback, but none that has had a listener.
  package func awaitsFirstCallback(in cache: String) -> Bool {
    markedCallbacks.contains { $0.cache == cache } && !hasCallback(in: cache)
  }

  /// Whether this eviction stays although all subscribers have acknowledged it. A server's list brings a blob back that has
  /// missed its expiry, but nothing would repeat a requested deletion.
  package func holdsForFirstCallback(_ eviction: CursorAdvance.Eviction) -> Bool {
    eviction.isRequested && awaitsFirstCallback(in: eviction.entry.cache)
  }

  /// Whether nothing waits for this eviction any longer.
  package func isSettled(_ eviction: CursorAdvance.Eviction) -> Bool {
    isAcknowledgedByAll(eviction.sequence, cache: eviction.entry.cache) && !holdsForFirstCallback(eviction)
  }

  /// The revision that guards a change of this subscriber's record.
  package func revision(of name: String) -> Int64 { records[name] == nil ? 0 : revisions[name] ?? 0 }

  /// Adds to a subscriber's cursor. A name that has been forgotten meanwhile stays forgotten.
  package mutating func acknowledge(_ sequences: SequenceSet, by name: String) {
    for range in sequences.ranges {
      records[name]?.cursor.insert(range)
      records[name]?.parked.remove(range)
    }
  }

  package mutating func setParked(_ parked: SequenceSet, of name: String) { records[name]?.parked = parked }

  /// The subscribers that the eviction `sequence` of this cache waits for.
  package func waiters(for sequence: UInt64, cache: String) -> Set<String> {
    var names = policyNames[cache] ?? []
    for (name, record) in records where record.scope.includes(cache) { names.insert(name) }
    return names.filter { records[$0].map { $0.start <= sequence } ?? true }
  }

  /// Whether every subscriber that the eviction `sequence` of this cache waits for has acknowledged it. False if it
  /// waits for none.
  package func isAcknowledgedByAll(_ sequence: UInt64, cache: String) -> Bool {
    let policyNames = policyNames[cache] ?? []
    // A name that has never subscribed has acknowledged nothing.
    guard policyNames.allSatisfy({ records[$0] != nil }) else { return false }
    var isAwaited = false
    for (name, record) in records where record.start <= sequence {
      guard record.scope.includes(cache) || policyNames.contains(name) else { continue }
      guard record.cursor.contains(sequence) else { return false }
      isAwaited = true
    }
    return isAwaited
  }

  /// A range of evictions for which `isAcknowledgedByAll` is certainly true: from the first that all subscribers of the
  /// cache were told of up to the lowest of their floors.
  package func acknowledgedByAll(in cache: String) -> ClosedRange<UInt64>? {
    let policyNames = policyNames[cache] ?? []
    guard policyNames.allSatisfy({ records[$0] != nil }) else { return nil }
    var (start, floor): (UInt64, UInt64?) = (0, nil)
    for (name, record) in records where record.scope.includes(cache) || policyNames.contains(name) {
      start = max(start, record.start)
      floor = min(floor ?? .max, record.cursor.floor)
    }
    return floor.flatMap { start <= $0 ? start...$0 : nil }
  }

  /// The numbers in `range` that no subscriber of this cache has yet to answer. Listeners and the subscribers of other caches
  /// do not count. Empty if the cache has no subscriber.
  package func answered(in range: ClosedRange<UInt64>, cache: String) -> SequenceSet {
    let names = waiters(for: .max, cache: cache)
    var answered = SequenceSet(names.isEmpty ? [] : [range])
    for name in names {
      let own = records[name]?.cursor.intersection(range) ?? SequenceSet()
      answered = answered.subtracting(SequenceSet([range]).subtracting(own))
    }
    return answered
  }

  /// No subscriber needs the journal up to and including this number; nil without subscribers. A policy's name that has
  /// never subscribed keeps the whole journal.
  package var minimumFloor: UInt64? {
    let isAwaited = policyNames.values.contains { names in names.contains { records[$0] == nil } }
    return isAwaited ? nil : records.values.map(\.cursor.floor).min()
  }
}
