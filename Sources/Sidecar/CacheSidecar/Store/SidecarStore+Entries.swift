import Keyspace
import Primitives
import SidecarCore

/// Reads and changes entries, on any store.
extension SidecarStore {
  /// Does the same as `readEntries`, but fails if one of the entries cannot be decoded.
  func entries(_ names: [EntryName]) async throws(SidecarStoreError) -> [StoredEntry] {
    try await readEntries(names, haveEnded: false).map { entry throws(SidecarStoreError) in try entry.get() }
  }

  /// Does the same, but marks entries that cannot be decoded, which the scan reports. Dates them by `aging`.
  func readable(
    _ names: [EntryName], haveEnded: Bool = false, datedBy aging: Aging? = nil
  ) async throws(SidecarStoreError) -> [StoredEntry] {
    var entries = zip(names, try await readEntries(names, haveEnded: haveEnded)).map { name, result in
      if case .success(let stored) = result { stored } else { StoredEntry(unreadable: name) }
    }
    if let aging { try await date(&entries, by: aging) }
    return entries
  }

  /// Reads entries without their markers, which EVICTING entries do not have. Marks those that cannot be decoded.
  func entriesWithoutMarkers(_ names: [EntryName]) async throws(SidecarStoreError) -> [StoredEntry] {
    let records = try await get(names.map { layout.record($0) })
    return zip(names, records).map { name, record in
      (try? StoredEntry(name, record: record, marker: nil)) ?? StoredEntry(unreadable: name)
    }
  }

  /// Dates the records of these entries (`Aging.date`).
  func date(_ entries: inout [StoredEntry], by aging: Aging) async throws(SidecarStoreError) {
    let unknown = entries.indices.filter { entries[$0].leaseDeadlineMilliseconds == nil && entries[$0].marker != nil }
    if !unknown.isEmpty {
      let times = try await timeLeft(unknown.map { MarkerLease(entries[$0]) })
      for (place, time) in zip(unknown, times) { entries[place].leaseDeadlineMilliseconds = time?.deadlineMilliseconds }
    }
    for place in entries.indices { aging.date(&entries[place]) }
  }

  /// Entries that cannot be read have no time.
  func knownTimeLeft(_ entries: [Result<StoredEntry, SidecarStoreError>]) -> [LeaseTime?] {
    knownTimeLeft(
      entries.map {
        if case .success(let stored) = $0 { MarkerLease(stored) } else { MarkerLease(marker: nil, lease: 0) }
      })
  }

  /// Commits changes, each after the operations that prepare it. Returns one outcome for each change.
  func commit(_ changes: [EntryChange], needRoom: Bool = false, inBackground: Bool = false)
    async throws(SidecarStoreError) -> [TransitionOutcome]
  {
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
    if inBackground { for place in transitions.indices { transitions[place].isBackground = true } }
    let outcomes = try await commit(transitions)
    return outcomes.count == places.count ? outcomes : places.map { outcomes[$0] }
  }

  // MARK: References

  private static var maxConcurrentReads: Int { 64 }

  /// Whether any entry of this cache refers to another.
  func hasReferences(in cache: String) async throws(SidecarStoreError) -> Bool {
    var query = RangeQuery(.prefix(layout.referrers(of: cache)), limit: 1)
    query.keysOnly = true
    return try await !range(query).records.isEmpty
  }

  /// The keys under `StoreLayout.referrers(of:)` for each entry, and the revision at which they were read.
  func referrers(of names: [EntryName]) async throws(SidecarStoreError) -> [(keys: [Bytes], revision: Int64)] {
    var lists: [(keys: [Bytes], revision: Int64)] = []
    for part in names.parts(of: Self.maxConcurrentReads) {
      let read = await withTaskGroup { group in
        for place in part.indices {
          group.addTask {
            let range = KeyRange.prefix(layout.referrers(of: names[place]))
            return (
              place,
              await Result(awaiting: { () async throws(SidecarStoreError) in try await all(range, keysOnly: true) })
            )
          }
        }
        return await group.reduce(into: []) { $0.append($1) }
      }
      for (_, result) in read.sorted(by: { $0.0 < $1.0 }) {
        let found = try result.get()
        lists.append((found.records.map(\.key), found.revision))
      }
    }
    return lists
  }
}

extension Result<StoredEntry, SidecarStoreError> {
  package init(_ name: EntryName, decoding decode: () throws(DecodingFailure) -> StoredEntry) {
    do { self = .success(try decode()) } catch {
      self = .failure(.refused("the entry \(name.path) in the store cannot be read: \(error)"))
    }
  }
}

extension Result where Failure == SidecarStoreError {
  /// `async let` and task groups do not keep the type of an error.
  package init(awaiting body: () async throws(SidecarStoreError) -> Success) async {
    do { self = .success(try await body()) } catch { self = .failure(error) }
  }
}
