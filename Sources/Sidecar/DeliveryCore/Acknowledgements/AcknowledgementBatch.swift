import Keyspace
import Primitives
import SidecarCore

/// One subscriber's acknowledgement of one eviction.
package struct Acknowledgement: Hashable, Sendable {
  package var sequence: UInt64
  package var entry: EntryName
  package var generation: UInt64
  /// Every subscriber that this eviction waits for has acknowledged it now.
  package var isLast: Bool
  /// The consumer has deleted the blob, even if the entry has become live again meanwhile. The entry is then dropped.
  package var blobIsGone: Bool
  package var sizeBytes: Int64 = 0
  /// See `CursorAdvance.Eviction`.
  package var recordRevision: Int64 = 0
  package var registeredAtMilliseconds: Int64?

  package init(sequence: UInt64, entry: EntryName, generation: UInt64, isLast: Bool, blobIsGone: Bool = false) {
    self.sequence = sequence
    self.entry = entry
    self.generation = generation
    self.isLast = isLast
    self.blobIsGone = blobIsGone
  }

  package init(_ eviction: CursorAdvance.Eviction, isLast: Bool, blobIsGone: Bool = false) {
    self.init(
      sequence: eviction.sequence, entry: eviction.entry, generation: eviction.generation, isLast: isLast,
      blobIsGone: blobIsGone)
    sizeBytes = eviction.sizeBytes
    recordRevision = eviction.recordRevision
    registeredAtMilliseconds = eviction.registeredAtMilliseconds
  }

  /// The deletion that this requires if the record is unchanged since it was seen; nil if it has to be read first.
  package func removal(_ layout: StoreLayout) -> DeleteUnchangedRequest.Item? {
    guard isLast, recordRevision > 0 else { return nil }
    return DeleteUnchangedRequest.Item(layout.record(entry), modRevision: recordRevision)
  }
}

extension Sequence<Acknowledgement> {
  /// The caches of these entries. Nearly always, there is one, so names are compared before they are hashed.
  package var caches: Set<String> {
    var (caches, last): (Set<String>, String?) = ([], nil)
    for acknowledgement in self where acknowledgement.entry.cache != last {
      caches.insert(acknowledgement.entry.cache)
      last = acknowledgement.entry.cache
    }
    return caches
  }
}

extension AcknowledgementRule {
  package init(
    of stored: StoredEntry, by acknowledgement: Acknowledgement, layout: StoreLayout, rosterRevision: Int64? = nil
  ) {
    self.init(
      of: stored, sequence: acknowledgement.sequence, generation: acknowledgement.generation,
      isLast: acknowledgement.isLast, blobIsGone: acknowledgement.blobIsGone, layout: layout,
      rosterRevision: rosterRevision, registeredAtMilliseconds: acknowledgement.registeredAtMilliseconds)
  }
}

/// Combines the requests of several subscribers into one commit: the resulting directory, the acknowledgements, each
/// with the information whether it is the last one, and the changed cursors.
///
/// Batches are committed one after another, so each starts with the directory of the one before.
package struct AcknowledgementBatch: Sendable {
  package private(set) var directory: SubscriberDirectory
  package private(set) var acknowledgements: [Acknowledgement] = []
  private let before: SubscriberDirectory
  private var touched: Set<String> = []
  private var unanswered: [String: UnansweredEvents] = [:]
  /// The number of acknowledgements that each request has added.
  private var counts: [Int] = []

  package init(_ directory: SubscriberDirectory) {
    self.directory = directory
    before = directory
  }

  // MARK: Requests, each with an element in `stale`

  package mutating func add(_ settlement: CursorAdvance, by name: String) {
    touched.insert(name)
    directory.acknowledge(settlement.sequences, by: name)
    if let parked = settlement.parked { directory.setParked(parked, of: name) }
    if let events = settlement.unanswered { unanswered[name] = events }
    if acknowledgements.isEmpty { acknowledgements.reserveCapacity(settlement.evictions.count) }
    var (cache, settled): (String?, ClosedRange<UInt64>?) = (nil, nil)
    for eviction in settlement.evictions {
      if eviction.entry.cache != cache {
        cache = eviction.entry.cache
        settled = directory.acknowledgedByAll(in: eviction.entry.cache)
      }
      let isAnswered =
        settled?.contains(eviction.sequence) ?? false
        || directory.isAcknowledgedByAll(eviction.sequence, cache: eviction.entry.cache)
      let isLast: Bool = isAnswered && !directory.holdsForFirstCallback(eviction)
      acknowledgements.append(Acknowledgement(eviction, isLast: isLast, blobIsGone: settlement.blobIsGone))
    }
    counts.append(settlement.evictions.count)
  }

  /// Creates a subscriber's record if there is none.
  package mutating func create(_ name: String, _ record: SubscriberRecord) {
    touched.insert(name)
    if directory.records[name] == nil { directory.put(record, for: name) }
    counts.append(0)
  }

  /// Makes this sidecar the owner of the subscriber.
  package mutating func claim(_ name: String, for owner: UInt64) {
    touched.insert(name)
    if var record = directory.records[name] {
      record.owner = owner
      directory.put(record, for: name)
    }
    counts.append(0)
  }

  /// Limits a subscriber to all caches to this scope. Any other subscriber stays as it is.
  package mutating func narrow(_ name: String, to scope: SubscriberScope) {
    touched.insert(name)
    if var record = directory.records[name], record.scope == .allCaches {
      record.scope = scope
      directory.put(record, for: name)
    }
    counts.append(0)
  }

  package mutating func forget(_ name: String) {
    touched.insert(name)
    directory.forget(name)
    counts.append(0)
  }

  // MARK: Results

  /// New records of subscribers (nil: deleted), and the transaction that writes all of them or none.
  package struct CursorChange: Hashable, Sendable {
    package var records: [String: SubscriberRecord?] = [:]
    package var comparisons: [Comparison] = []
    package var operations: [Operation] = []
    /// Whether the roster is written in the same transaction.
    package var isNew = false
  }

  /// The changed cursors. Each has its own transaction, except that new subscribers share one: all of them write the
  /// roster, so separate transactions would make each other's guards fail.
  package func cursors(_ layout: StoreLayout) -> [CursorChange] {
    var changes: [CursorChange] = []
    // Subscribers that were added elsewhere must be known before these are added.
    var new = CursorChange(
      comparisons: [.isAt(layout.roster, revision: before.rosterRevision)],
      operations: [.put(PutRequest(layout.roster, Bytes()))], isNew: true)
    for name in touched.sorted() {
      let record = directory.records[name]
      let changesUnanswered = record != nil && unanswered[name] != nil
      guard record != before.records[name] || changesUnanswered else { continue }
      let key = layout.subscriber(name)
      guard let record else {
        let keys = [
          key, layout.nameHolder(name), layout.unansweredEvents(name), layout.diskMark(name), layout.absenceMark(name),
        ]
        let deletions = keys.map { Operation.delete(DeleteRequest(.single($0))) }
        changes.append(CursorChange(records: [name: nil], operations: deletions))
        continue
      }
      let guarding = Comparison.isAt(key, revision: before.revision(of: name))
      let put = Operation.put(PutRequest(key, record.encoded()))
      if before.records[name] == nil {
        new.records[name] = record
        new.comparisons.append(guarding)
        new.operations.append(put)
      } else {
        let operations = [put] + storingUnanswered(of: name, layout)
        changes.append(CursorChange(records: [name: record], comparisons: [guarding], operations: operations))
      }
    }
    return new.records.isEmpty ? changes : changes + [new]
  }

  private func storingUnanswered(of name: String, _ layout: StoreLayout) -> [Operation] {
    guard let events = unanswered[name] else { return [] }
    let key = layout.unansweredEvents(name)
    return [events.sequences.isEmpty ? .delete(DeleteRequest(.single(key))) : .put(PutRequest(key, events.encoded()))]
  }

  /// Applies the same changes to newer records than they were planned for: a cursor gains the same numbers, and the
  /// same events are parked or no longer parked.
  package func cursors(
    _ names: [String], onto current: SubscriberDirectory, _ layout: StoreLayout
  ) -> [CursorChange] {
    var again = AcknowledgementBatch(current)
    again.unanswered = unanswered
    for name in names {
      guard let wanted = directory.records[name] else {
        again.forget(name)
        continue
      }
      guard var record = current.records[name] else {
        // Either still to be created, or forgotten by another sidecar.
        if before.records[name] == nil { again.create(name, wanted) }
        continue
      }
      // Another sidecar has created it.
      guard before.records[name] != nil else { continue }
      if wanted.epoch == record.epoch {
        if wanted.cursor.floor > 0 { record.cursor.insert(1...wanted.cursor.floor) }
        for range in wanted.cursor.above.ranges { record.cursor.insert(range) }
        let parkedBefore = before.records[name]?.parked ?? SequenceSet()
        for range in parkedBefore.subtracting(wanted.parked).ranges { record.parked.remove(range) }
        for range in wanted.parked.subtracting(parkedBefore).ranges { record.parked.insert(range) }
        record.parked.removeAll(through: record.cursor.floor)
        for range in record.cursor.above.ranges { record.parked.remove(range) }
      }
      if wanted.owner != before.records[name]?.owner { record.owner = wanted.owner }
      if record.scope == before.records[name]?.scope { record.scope = wanted.scope }
      again.touched.insert(name)
      again.directory.put(record, for: name)
    }
    return again.cursors(layout)
  }

  /// The stale acknowledgements of each request.
  package func stale(_ verdicts: [AcknowledgementRule.Verdict]) -> [[EventMessage.StaleEvent]] {
    var stale: [[EventMessage.StaleEvent]] = []
    var index = 0
    for count in counts {
      stale.append(
        (index..<index + count).compactMap { place in
          guard place < verdicts.count, case .stale(let generation) = verdicts[place] else { return nil }
          return EventMessage.StaleEvent(
            sequence: acknowledgements[place].sequence, livingGeneration: generation)
        })
      index += count
    }
    return stale
  }
}

extension SubscriberDirectory {
  /// Handles evictions that are still due although every subscriber may have received them. Those acknowledged by all
  /// are settled. The first one that still waits for a subscriber must stay in the journal, with everything after it.
  package func sweep(
    _ evictions: [CursorAdvance.Eviction]
  ) -> (settled: [Acknowledgement], owed: UInt64?) {
    var settled: [Acknowledgement] = []
    for eviction in evictions {
      guard isSettled(eviction) else { return (settled, eviction.sequence) }
      settled.append(Acknowledgement(eviction, isLast: true))
    }
    return (settled, nil)
  }
}

extension SubscriberRecord {
  /// A subscriber can only acknowledge evictions that are delivered to it.
  package func isTold(of eviction: CursorAdvance.Eviction) -> Bool {
    scope.includes(eviction.entry.cache) && start <= eviction.sequence
  }
}

extension JournalItem {
  package func eviction(sequence: UInt64) -> CursorAdvance.Eviction? {
    guard case .evict(let entry, let generation, let reason, let size, _, let registered, _) = self else { return nil }
    var eviction = CursorAdvance.Eviction(sequence: sequence, entry: entry, generation: generation, sizeBytes: size)
    eviction.registeredAtMilliseconds = registered
    eviction.isRequested = reason == .deleted
    return eviction
  }
}
