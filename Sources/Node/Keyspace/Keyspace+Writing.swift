import Primitives

extension Keyspace {
  /// The fast path for a transaction of one put.
  package mutating func put(
    _ request: PutRequest, leaseExists: (LeaseID) -> Bool, events: inout [KeyspaceEvent]
  ) throws(KeyspaceError) -> KeyRecord? {
    if request.lease != 0, !leaseExists(request.lease) { throw .leaseNotFound }
    var change = nextChange
    let previous = try apply(request, at: &change, events: &events)
    commit(change)
    return previous
  }

  package mutating func delete(_ request: DeleteRequest, events: inout [KeyspaceEvent]) -> DeleteResult {
    var change = nextChange
    let result = apply(request, at: &change, events: &events)
    commit(change)
    return result
  }

  /// Deletes the existing keys of a lease that ends, at one new main revision. Those for which `isLasting` is true stay
  /// without a lease.
  package mutating func delete(
    keys: [Bytes], of lease: LeaseID, cause: DeletionCause, isLasting: (Bytes) -> Bool = { _ in false },
    events: inout [KeyspaceEvent]
  ) {
    var change = nextChange
    for key in keys {
      guard let (key, history) = index.find(key), history.isAlive else { continue }
      if isLasting(key) {
        let value = log[history.latest.ordinal].value
        write(value, to: key, lease: 0, wantsPrevious: false, at: &change, events: &events)
        continue
      }
      let previous = keysWithPrevious.contains(key) ? log[history.latest.ordinal].record : nil
      bury(key, previous, lease: lease, cause: cause, at: &change, events: &events)
    }
    commit(change)
  }

  /// Deletes the items that are unchanged, at one new main revision. Returns the positions of the items that were not
  /// deleted.
  package mutating func delete(_ request: DeleteUnchangedRequest, events: inout [KeyspaceEvent]) -> [Int] {
    guard holds(request.comparisons) else { return Array(request.items.indices) }
    var change = nextChange
    var staying: [Int] = []
    events.makeRoom(for: request.items.count)
    var prefetched = 0
    for (place, item) in request.items.enumerated() {
      if place == prefetched { prefetched = index.prefetch(place..<request.items.count) { request.items[$0].key } }
      if let head = index.head(of: item.key), head.version.main == item.modRevision {
        delete(item.key, head, wantsPrevious: false, at: &change, events: &events)
      } else {
        staying.append(place)
      }
    }
    commit(change)
    return staying
  }

  /// Writes the items that meet the request's conditions, at one new main revision. Returns the positions of the
  /// others.
  package mutating func put(_ request: PutUnchangedRequest, events: inout [KeyspaceEvent]) -> [Int] {
    guard holds(request.comparisons) else { return Array(request.items.indices) }
    var change = nextChange
    var staying: [Int] = []
    events.makeRoom(for: request.items.count)
    var prefetched = 0
    for (place, item) in request.items.enumerated() {
      if place == prefetched { prefetched = index.prefetch(place..<request.items.count) { request.items[$0].key } }
      let isUnchanged = index.head(of: item.key)?.version.main == item.modRevision
      if isUnchanged, item.absentKey.isEmpty || index.head(of: item.absentKey) == nil {
        write(item.value, to: item.key, lease: 0, wantsPrevious: false, at: &change, events: &events)
      } else {
        staying.append(place)
      }
    }
    commit(change)
    return staying
  }

  /// Puts at `change`, which advances to the next sub-revision. Returns the previous record if the request wants it.
  mutating func apply(
    _ request: PutRequest, at change: inout Revision, events: inout [KeyspaceEvent]
  ) throws(KeyspaceError) -> KeyRecord? {
    guard request.ignoresValue || request.ignoresLease else {
      return write(
        request.value, to: request.key, lease: request.lease, wantsPrevious: request.wantsPrevious, at: &change,
        events: &events)
    }
    guard let current = currentRecord(request.key) else { throw .keyNotFound }
    return write(
      request.ignoresValue ? current.value : request.value, to: request.key,
      lease: request.ignoresLease ? current.lease : request.lease, wantsPrevious: request.wantsPrevious, at: &change,
      events: &events)
  }

  /// Returns the key's previous record if it is wanted.
  @discardableResult
  private mutating func write(
    _ value: Bytes, to key: Bytes, lease: LeaseID, wantsPrevious: Bool, at change: inout Revision,
    events: inout [KeyspaceEvent]
  ) -> KeyRecord? {
    let reference = VersionReference(main: change.main, ordinal: log.nextOrdinal, isTombstone: false)
    var life = KeyLife(createRevision: change.main, version: 1, hasLease: lease != 0)
    let (key, before) = index.append(reference, to: key) { $0?.next(hasLease: lease != 0) ?? life }
    var previous: KeyRecord?
    var previousLease: LeaseID = 0
    if let before, !before.version.isTombstone {
      previous = previousRecord(of: key, before, isWanted: wantsPrevious)
      previousLease = previous?.lease ?? self.lease(of: before)
      life = (before.life.isKnown ? before.life : KeyLife(previous!)).next(hasLease: lease != 0)
      if !before.life.isKnown { index.note(life, of: key) }
    } else {
      keyCount += 1
    }
    let record = KeyRecord(
      key: key, value: value, createRevision: life.createRevision, modRevision: change.main, version: life.version,
      lease: lease)
    log.append(StoredVersion(record, sub: change.sub, kind: .put))
    change.sub += 1
    events.append(KeyspaceEvent(kind: .put, record: consume record, previousLease: previousLease, previous: previous))
    return wantsPrevious ? previous : nil
  }

  /// The lease of an existing key whose life is known.
  private func lease(of head: KeyHead) -> LeaseID { head.life.hasLease ? log.lease(at: head.version.ordinal) : 0 }

  /// The latest record of an existing key that is about to change; nil when it is not needed and the key's life is
  /// known. Inlined, because a call from a mutating function copies the whole struct.
  @inline(__always)
  private func previousRecord(of key: Bytes, _ head: KeyHead, isWanted: Bool) -> KeyRecord? {
    let isNeeded = isWanted || !head.life.isKnown || keysWithPrevious.contains(key)
    return isNeeded ? log[head.version.ordinal].record : nil
  }

  mutating func apply(
    _ request: DeleteRequest, at change: inout Revision, events: inout [KeyspaceEvent]
  ) -> DeleteResult {
    var doomed: [(key: Bytes, head: KeyHead)] = []
    index.forEach(in: request.range) { key, history in
      if history.isAlive { doomed.append((key, history.head)) }
      return true
    }
    var previous: [KeyRecord] = []
    for (key, head) in doomed {
      let record = delete(key, head, wantsPrevious: request.wantsPrevious, at: &change, events: &events)
      if request.wantsPrevious, let record { previous.append(record) }
    }
    return DeleteResult(deleted: Int64(doomed.count), previous: previous)
  }

  /// Deletes an existing key. Returns its previous record if it had to be read.
  @discardableResult
  private mutating func delete(
    _ key: Bytes, _ head: KeyHead, wantsPrevious: Bool, at change: inout Revision, events: inout [KeyspaceEvent]
  ) -> KeyRecord? {
    let previous = previousRecord(of: key, head, isWanted: wantsPrevious)
    let lease = previous == nil ? lease(of: head) : 0
    bury(key, previous, lease: lease, cause: .deleted, at: &change, events: &events)
    return previous
  }

  /// Writes the tombstone of a key and its event.
  /// - Parameter lease: the key's lease, used when `previous` is nil.
  private mutating func bury(
    _ key: Bytes, _ previous: KeyRecord?, lease: LeaseID, cause: DeletionCause, at change: inout Revision,
    events: inout [KeyspaceEvent]
  ) {
    let reference = VersionReference(main: change.main, ordinal: log.nextOrdinal, isTombstone: true)
    let ownKey = index.append(reference, to: key) { _ in .unknown }.key
    let tombstone = KeyRecord(key: ownKey, value: Bytes(), createRevision: 0, modRevision: change.main, version: 0)
    log.append(StoredVersion(tombstone, sub: change.sub, kind: .delete(cause)))
    change.sub += 1
    keyCount -= 1
    events.append(KeyspaceEvent(kind: .delete(cause), record: tombstone, previous: previous, previousLease: lease))
  }
}

extension [KeyspaceEvent] {
  /// At least doubles the room that it enlarges, because one turn may apply many requests.
  fileprivate mutating func makeRoom(for more: Int) {
    let wanted = count + more
    if wanted > capacity { reserveCapacity(Swift.max(wanted, 2 * capacity)) }
  }
}
