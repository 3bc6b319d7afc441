import Keyspace
import Primitives
import SidecarCore
import StateMachine

// Entries on the node itself are single records (`EntryForm`). Those that an earlier version has stored are pairs until
// `convertEntries` has reached them. During an upgrade all entries stay pairs, as long as one member cannot read the
// other form.

extension EmbeddedStore {
  private static let entriesPerRead = 128
  /// How long all members must have been able to read single records. By then no request of an older one is under way.
  private static let agreementMilliseconds = 30_000
  private static let lookMilliseconds = 250

  package func readEntries(
    _ names: [EntryName], layout: StoreLayout
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>] {
    var entries: [Result<StoredEntry, SidecarStoreError>] = []
    entries.reserveCapacity(names.count)
    try await readEntries(names, keys: names.map { layout.record($0) }, layout) { place, entry in
      entries.append(entry.result(names[place]))
    }
    return entries
  }

  /// Calls `take` with the place of each name and its entry, without the state's lock. `keys` are those of the records,
  /// and `over` the leases that are known to be over, if all entries were found by them.
  func readEntries(
    _ names: [EntryName], keys: [Bytes], over: [LeaseID]? = nil, _ layout: StoreLayout, _ take: (Int, RawEntry) -> Void
  ) async throws(SidecarStoreError) {
    try await barrier()
    var start = 0
    while start < names.count {
      // Others wait for the state.
      if start > 0 { await Task.yield() }
      let part = start..<min(start + Self.entriesPerRead, names.count)
      // A record may have to come from the disk, so it is read without the state's lock.
      var entries = node.read { $0.locate(names[part], keys: keys[part], layout) }.read()
      if let over {
        // An entry on another lease was used meanwhile.
        for place in entries.indices { entries[place].isDue = entries[place].lease == over[start + place] }
      } else if entries.contains(where: { $0.lease != 0 }) {
        node.read { $0.noteDue(&entries) }
      }
      for (place, entry) in zip(part, entries) { take(place, entry) }
      start = part.upperBound
    }
  }

  package func watchLeases(
    of layout: StoreLayout, from revision: Int64
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    let subscription = WatchSubscription(
      node: node, eventLoop: eventLoop, range: layout.markersAndRecords, startRevision: revision,
      filter: LeaseNews(layout: layout).filter)
    return AsyncThrowingStream { try await subscription.feed.next() }
  }

  package var due: (any DueEntries)? { prefix.withLock { $0 }.map { DueRecords(store: self, layout: $0.layout) } }

  package var canStoreUse: Bool { prefix.withLock { $0?.layout }.map { form(of: $0) == .single } ?? false }

  // MARK: The form of new entries

  package func prepare(_ layout: StoreLayout) async throws(SidecarStoreError) {
    try await refuseSharedLeases(layout)
    let found = try await get([layout.format, layout.journalHead])
    let (format, isNew) = (found[0], found[1] == nil)
    prefix.withLock { $0 = Prefix(layout: layout, formatRevision: format?.modRevision ?? 0, isNew: isNew) }
    // Both begin in one log entry. The key alone has come from another node.
    if let format, format.value != StoreLayout.pairsVersion, form(of: layout) == .pair { try await grantAgain(layout) }
    if isNew, node.members.count == 1 { try await beginSingles(layout) }
  }

  /// Compacts near the quota, and lets new entries be single records as soon as all members can read them. `prepare` does
  /// not do that to existing data: a sidecar that refuses to start leaves it as it is.
  package func maintain() async {
    guard let prefix = prefix.withLock({ $0 }) else { return }
    var agreedMilliseconds = 0
    while true {
      // A member that is alone need not wait for others, and no older sidecar has sent requests for a new prefix.
      let isAgreed = node.members.count == 1 || agreedMilliseconds >= (prefix.isNew ? 1 : Self.agreementMilliseconds)
      // If one of these fails, the next look tries again.
      if isAgreed, form(of: prefix.layout) == .pair { try? await beginSingles(prefix.layout) }
      try? await compactIfNeeded()
      // A cancelled wait ends the loop.
      do { try await Task.sleep(for: .milliseconds(Self.lookMilliseconds)) } catch { return }
      let waits = form(of: prefix.layout) == .pair && node.canLetKeysLast
      agreedMilliseconds = waits ? agreedMilliseconds + Self.lookMilliseconds : 0
    }
  }

  func form(of layout: StoreLayout) -> EntryForm { node.read { $0.form(of: layout) } }

  /// Lets records outlast their leases, and tells sidecars that no marker may be created any more, in one log entry.
  private func beginSingles(_ layout: StoreLayout) async throws(SidecarStoreError) {
    let raising = TransactionRequest(
      comparisons: [Comparison(.single(layout.format), .equal, .value(StoreLayout.formatVersion))], success: [],
      failure: [.put(PutRequest(layout.format, StoreLayout.singlesVersion))])
    let results = try await propose([.lastingKeys(below: layout.allRecords), .transaction(raising)])
    guard case .keysLast? = results.first, case .transaction? = results.last else {
      throw .refused("the node does not take records with leases: \(results)")
    }
  }

  func withMarkerGuards(_ transitions: [Transition]) -> [Transition] {
    guard let prefix = prefix.withLock({ $0 }) else { return transitions }
    var guarded = transitions
    for place in transitions.indices {
      let markerGuard = prefix.layout.markerGuard(
        transitions[place].operations, transitions[place].comparisons, formatRevision: prefix.formatRevision)
      if let markerGuard { guarded[place].comparisons.append(markerGuard) }
    }
    return guarded
  }
}
