import CacheSidecar
import Keyspace
import Primitives
import SidecarCore
import StateMachine

// Entries on the node itself are single records (`EntryForm`). Those that an earlier version has stored are pairs until
// `convertEntries` has reached them.

extension NodeStore {
  private static let entriesPerRead = 128
  private static let lookMilliseconds: Int64 = 250

  package func readEntries(
    _ names: [EntryName], haveEnded: Bool
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>] {
    var entries: [Result<StoredEntry, SidecarStoreError>] = []
    entries.reserveCapacity(names.count)
    try await readEntries(names, keys: names.map { layout.record($0) }) { place, entry in
      entries.append(Result(names[place]) { () throws(DecodingFailure) in try entry.decoded(names[place]) })
    }
    return entries
  }

  /// Calls `take` with the place of each name and its entry, without the state's lock. `keys` are those of the records,
  /// and `over` the leases that are known to be over, if all entries were found by them.
  func readEntries(
    _ names: [EntryName], keys: [Bytes], over: [LeaseID]? = nil, _ take: (Int, RawEntry) -> Void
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

  package func watchLeases(from revision: Int64) -> AsyncThrowingStream<EndedLeases, any Error> {
    let subscription = WatchSubscription(
      node: node, eventLoop: eventLoop, range: layout.markersAndRecords, startRevision: revision,
      filter: LeaseNews(layout: layout).filter)
    let planner = EvictionPlanner(layout: layout)
    return AsyncThrowingStream {
      try await subscription.feed.next().map { batch in
        EndedLeases(planner.endedLeases(in: batch.events, includesRecords: true), of: batch.events)
      }
    }
  }

  // MARK: The form of new entries

  /// The form in which new entries are stored.
  var form: EntryForm { node.read { $0.form(of: layout) } }

  package func prepare() async throws(SidecarStoreError) {
    let found = try await get([layout.format, layout.clock])
    guard found[1] == nil else {
      throw .refused(
        """
        the entries under \(layout.prefix) share leases, as a sidecar on an etcd cluster keeps them: use another \
        --sidecar-prefix
        """)
    }
    // Both begin in one log entry. The key alone has come from another node.
    if let format = found[0], format.value != StoreLayout.pairsVersion, form == .pair { try await grantAgain() }
  }

  /// Lets records outlast their leases, and tells sidecars that no marker may be created any more, in one log entry.
  package func beginEntries() async throws(SidecarStoreError) {
    guard form == .pair else { return }
    let raising = TransactionRequest(
      comparisons: [Comparison(.single(layout.format), .equal, .value(StoreLayout.formatVersion))], success: [],
      failure: [.put(PutRequest(layout.format, StoreLayout.singlesVersion))])
    let results = try await propose([.lastingKeys(below: layout.allRecords), .transaction(raising)])
    // `propose` lifts only the alarms that it knows, and one may have been raised since.
    guard case .keysLast? = results.first, case .transaction? = results.last else {
      throw .unavailable("the node does not take records with leases: \(results)")
    }
  }

  /// Compacts near the quota.
  package func maintain() async throws {
    while true {
      try await compactIfNeeded()
      try await clock.pauseBetweenPolls(Self.lookMilliseconds)
    }
  }
}
