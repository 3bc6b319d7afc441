import Keyspace
import Primitives
import SidecarCore
import StateMachine

extension Transition {
  init(_ change: EntryChange) {
    self.init(
      comparisons: change.comparisons, grants: change.grants, operations: change.operations, revokes: change.revokes)
  }

  /// Splits operations that need not be atomic into transactions that every store accepts.
  static func preparing(_ operations: [Operation]) -> [Transition] {
    stride(from: 0, to: operations.count, by: Limits.maxStoreOperations).map { start in
      Transition(operations: Array(operations[start..<min(start + Limits.maxStoreOperations, operations.count)]))
    }
  }

  init(_ append: JournalPlanner.Append) {
    self.init(
      comparisons: append.comparisons, grants: append.grants, operations: append.operations, revokes: append.revokes)
  }
}

extension PutUnchangedRequest {
  /// One transition for each record.
  package var transitions: [Transition] {
    items.map { item in
      Transition(
        comparisons: [.isAt(item.key, revision: item.modRevision), .isAbsent(item.absentKey)] + comparisons,
        operations: [.put(PutRequest(item.key, item.value))])
    }
  }
}

extension JournalPlanner.Evictions {
  var approximateBytes: Int {
    let lead = Transition(append).approximateBytes
    return switch changes {
    case .each(let changes): changes.reduce(lead) { $0 + Transition($1).approximateBytes }
    case .inBulk(let request): lead + request.approximateBytes
    }
  }
}

extension LeaseGrant {
  init(_ lease: EntryLease) { self.init(id: lease.id, ttlMilliseconds: lease.ttlMilliseconds) }
}

extension TransitionOutcome {
  /// Nil when the guard failed.
  var revision: Int64? {
    if case .done(_, let revision) = self { revision } else { nil }
  }

  /// The places of this change's markers; empty if its guard failed.
  var placements: [MarkerPlacement] {
    if case .done(let placements, _) = self { placements } else { [] }
  }
}

extension StoredEntry {
  fileprivate init(withoutMarker name: EntryName, _ record: KeyRecord?) throws(SidecarStoreError) {
    do { try self.init(name, record: record, marker: nil) } catch {
      throw .refused("the record of \(name.path) cannot be read: \(error)")
    }
  }
}

extension SidecarStore {
  package var due: (any DueEntries)? { nil }
  package var space: Checkup.Space? { nil }

  package func readEnded(
    _ names: [EntryName], layout: StoreLayout
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>] {
    try await readEntries(names, layout: layout)
  }

  package func areUnchanged(_ keys: [Bytes], at revisions: [Int64]) async throws(SidecarStoreError) -> Bool { false }
  package func evictionsStand(since revision: Int64) async throws(SidecarStoreError) -> Bool { false }

  package func convertEntries(of layout: StoreLayout) async throws {
    while true { try await Task.sleep(for: .seconds(3_600)) }
  }

  package func watchLeases(
    of layout: StoreLayout, from revision: Int64
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    watch(prefix: layout.allMarkers, from: revision, deletesOnly: true)
  }

  /// Reads the record and the marker of each entry, in pages of `Limits.maxJournalChunkItems` entries.
  package func readEntries(
    _ names: [EntryName], layout: StoreLayout
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>] {
    var entries: [Result<StoredEntry, SidecarStoreError>] = []
    entries.reserveCapacity(names.count)
    var rest = names[...]
    while !rest.isEmpty {
      let page = rest.prefix(Limits.maxJournalChunkItems)
      rest = rest.dropFirst(page.count)
      var keys: [Bytes] = []
      keys.reserveCapacity(page.count * 2)
      for name in page {
        keys.append(layout.record(name))
        keys.append(layout.marker(name))
      }
      let records = try await get(keys)
      for (index, name) in page.enumerated() {
        do throws(DecodingFailure) {
          entries.append(
            .success(try StoredEntry(name, record: records[2 * index], marker: records[2 * index + 1])))
        } catch {
          entries.append(.failure(.refused("the entry \(name.path) in the store cannot be read: \(error)")))
        }
      }
    }
    return entries
  }

  /// Reads entries without their markers, which EVICTING entries do not have. Fails if a record cannot be decoded.
  func entriesWithoutMarkers(
    _ names: [EntryName], layout: StoreLayout
  ) async throws(SidecarStoreError) -> [StoredEntry] {
    var entries: [StoredEntry] = []
    entries.reserveCapacity(names.count)
    for (name, record) in zip(names, try await records(of: names, layout)) {
      entries.append(try StoredEntry(withoutMarker: name, record))
    }
    return entries
  }

  private func records(of names: [EntryName], _ layout: StoreLayout) async throws(SidecarStoreError) -> [KeyRecord?] {
    var records: [KeyRecord?] = []
    records.reserveCapacity(names.count)
    var rest = names[...]
    while !rest.isEmpty {
      let page = rest.prefix(Limits.maxJournalChunkItems)
      rest = rest.dropFirst(page.count)
      records += try await get(page.map { layout.record($0) })
    }
    return records
  }

  /// The revisions of these evictions' records, as `EvictionOutcomes.revisionsOfDue` returns them. `known` has those that
  /// `JournalIndex.revisions(of:)` returns: a record that has not changed since is not decoded. `areNew`: see
  /// `EvictionOutcomes.revisionsOfNew`.
  func revisionsOfDue(
    _ evictions: [(sequence: UInt64, entry: EntryName)], known: [Int64], areNew: Bool, layout: StoreLayout
  ) async throws(SidecarStoreError) -> [Int64?] {
    if let first = known.min(), first > 0 {
      if areNew, try await evictionsStand(since: first) { return known }
      if try await areUnchanged(evictions.map { layout.record($0.entry) }, at: known) { return known }
    }
    var revisions: [Int64?] = []
    revisions.reserveCapacity(evictions.count)
    for (place, record) in try await records(of: evictions.map(\.entry), layout).enumerated() {
      if let record, record.modRevision == known[place] {
        revisions.append(record.modRevision)
      } else {
        let (sequence, entry) = evictions[place]
        revisions.append(try StoredEntry(withoutMarker: entry, record).evictionRevision(as: sequence))
      }
    }
    return revisions
  }

  /// Does the same as `readEntries`, but fails if one of the entries cannot be decoded.
  func entries(_ names: [EntryName], layout: StoreLayout) async throws(SidecarStoreError) -> [StoredEntry] {
    var entries: [StoredEntry] = []
    for entry in try await readEntries(names, layout: layout) { entries.append(try entry.get()) }
    return entries
  }
}

extension SidecarStore {
  package func commit(
    removing request: DeleteUnchangedRequest, with transitions: [Transition]
  ) async throws(SidecarStoreError) -> (removed: [Int64?], outcomes: [TransitionOutcome]) {
    let removals = request.items.map { item in
      Transition(
        comparisons: [.isAt(item.key, revision: item.modRevision)] + request.comparisons,
        operations: [.delete(DeleteRequest(.single(item.key)))])
    }
    let outcomes = try await commit(removals + transitions)
    return (outcomes.prefix(removals.count).map(\.revision), Array(outcomes.dropFirst(removals.count)))
  }

  package func commit(
    lead: Transition, putting request: PutUnchangedRequest, proof: Comparison
  ) async throws(SidecarStoreError) -> [Int64?]? {
    let outcomes = try await commit(lead: lead, followers: request.transitions, proof: proof)
    return outcomes[0].revision == nil ? nil : outcomes.dropFirst().map(\.revision)
  }

  /// Commits changes, each after the operations that prepare it. Returns one outcome for each change.
  func commit(_ changes: [EntryChange], needRoom: Bool = false) async throws(SidecarStoreError) -> [TransitionOutcome] {
    var transitions: [Transition] = []
    transitions.reserveCapacity(changes.count)
    var places: [Int] = []
    places.reserveCapacity(changes.count)
    for place in changes.indices {
      if !changes[place].preparation.isEmpty { transitions += Transition.preparing(changes[place].preparation) }
      places.append(transitions.count)
      transitions.append(Transition(changes[place]))
    }
    if needRoom { for place in transitions.indices { transitions[place].needsRoom = true } }
    let outcomes = try await commit(transitions)
    return outcomes.count == places.count ? outcomes : places.map { outcomes[$0] }
  }

  /// Dates the records of these entries (`Aging.date`).
  func date(_ entries: inout [StoredEntry], by aging: Aging) async throws(SidecarStoreError) {
    let unknown = entries.indices.filter { entries[$0].leaseDeadlineMilliseconds == nil && entries[$0].marker != nil }
    if !unknown.isEmpty {
      let times = try await timeLeft(unknown.map { MarkerLease(marker: entries[$0].marker, lease: entries[$0].lease) })
      for (place, time) in zip(unknown, times) { entries[place].leaseDeadlineMilliseconds = time?.deadlineMilliseconds }
    }
    for place in entries.indices { aging.date(&entries[place]) }
  }

  /// Reads every record of a range, page by page, at the revision of the first page. Also returns that revision.
  func all(
    _ range: KeyRange, keysOnly: Bool = false
  ) async throws(SidecarStoreError) -> (records: [KeyRecord], revision: Int64) {
    var query = RangeQuery(range, limit: Int64(Limits.maxListPage))
    query.keysOnly = keysOnly
    let first = try await self.range(query)
    var records = first.records
    var more = first.more
    while more, let last = records.last, let rest = range.after(last.key) {
      query.range = rest
      query.revision = first.revision
      let page = try await self.range(query)
      records += page.records
      more = page.more
    }
    return (records, first.revision)
  }
}

extension KeyRange {
  /// The part of the range after a key.
  func after(_ key: Bytes) -> KeyRange? {
    switch self {
    case .halfOpen(_, let end): .halfOpen(start: key.successor, end: end)
    case .from: .from(key.successor)
    case .single: nil
    }
  }
}
