import Keyspace
import Primitives
import SidecarCore

/// The keys of locks and elections, for callers that do not use etcd's API. As in etcd's concurrency package, a candidate
/// is the key `NAME/LEASE` on that lease, and the oldest key below `NAME/` holds the lock. The caller renews the lease,
/// and decides until when it may act: see `Candidate`.
package struct Locks: Sendable {
  package struct Holder: Sendable {
    /// Nil for a key that only has the lock's prefix. It keeps candidates waiting, but the API does not show other data.
    package var candidate: (key: String, value: String)?
    /// The revision at which the key was created.
    package var token: Int64
    /// The revision of its last change.
    package var revision: Int64

    fileprivate init(_ record: KeyRecord) {
      token = record.createRevision
      revision = record.modRevision
      guard let name = Locks.name(of: record) else { return }
      candidate = ("\(name)/\(Locks.id(of: record.lease))", String(decoding: record.value.array, as: UTF8.self))
    }
  }

  package struct Listing: Sendable {
    package var locks: [(name: String, holder: Holder, waitingCount: Int)] = []
    /// False if the store has so many other keys that not all were looked at.
    package var isComplete = true
  }

  /// A lock may be anywhere in the store. A listing looks at so many keys before the sidecar's prefix, and after it.
  private static let maxListedKeys: Int64 = 5_000

  private let store: any SidecarStore
  private let reservedPrefixes: [Bytes]

  init(store: any SidecarStore, cancelPrefix: Bytes) {
    self.store = store
    reservedPrefixes = [store.layout.prefix, StoreLayout.allServices, cancelPrefix]
  }

  /// etcd formats a lease with Go's %x, without leading zeros.
  package static func id(of lease: LeaseID) -> String { String(UInt64(bitPattern: lease), radix: 16) }

  private static func key(_ name: String, _ lease: LeaseID) -> Bytes { Bytes("\(name)/\(id(of: lease))") }

  /// Nil if the record is not a candidate.
  private static func name(of record: KeyRecord) -> String? {
    let suffix = "/\(id(of: record.lease))".utf8
    guard record.lease != 0, record.key.array.suffix(suffix.count).elementsEqual(suffix) else { return nil }
    return String(decoding: record.key.array.dropLast(suffix.count), as: UTF8.self)
  }

  private static func endsLikeCandidate(_ key: Bytes) -> Bool {
    let last = key.array.split(separator: UInt8(ascii: "/")).last ?? []
    return UInt64(String(decoding: last, as: UTF8.self), radix: 16) != nil
  }

  /// The prefix with keys of another meaning that this name would touch.
  package func reservedPrefix(touchedBy name: String) -> Bytes? {
    let own = Bytes("\(name)/")
    return reservedPrefixes.first { own.hasPrefix($0) || $0.hasPrefix(own) }
  }

  // MARK: Candidates

  /// Puts a candidate at the end of the queue. Its `owner` gets a key of its own, because the value is the caller's.
  package func enqueue(
    _ name: String, value: String, ttlMilliseconds: Int64, owner: String?
  ) async throws(SidecarStoreError) -> (lease: LeaseID, token: Int64) {
    let lease = try await store.openSession(ttlMilliseconds: ttlMilliseconds)
    var requests = [PutRequest(Self.key(name, lease), Bytes(value), lease: lease)]
    if let owner { requests.append(PutRequest(store.layout.lockOwner(lease), Bytes(owner), lease: lease)) }
    var put = Transition(operations: requests.map { .put($0) })
    put.needsRoom = true
    let isStored = try await store.commit([put])[0].revision != nil
    guard isStored, let token = try await token(of: name, lease) else {
      throw .unavailable("the lease has ended meanwhile")
    }
    return (lease, token)
  }

  /// Whether the candidate exists, and has another owner or none.
  package func isForeign(_ name: String, _ lease: LeaseID, to owner: String) async throws(SidecarStoreError) -> Bool {
    let record = try await store.get([store.layout.lockOwner(lease)])[0]
    if record?.value == Bytes(owner) { return false }
    return try await token(of: name, lease) != nil
  }

  /// Returns false if the candidate is gone.
  package func renew(_ name: String, _ lease: LeaseID) async throws(SidecarStoreError) -> Bool {
    guard try await token(of: name, lease) != nil else { return false }
    return try await store.keepSession(lease)
  }

  package func leave(_ name: String, _ lease: LeaseID) async throws(SidecarStoreError) {
    guard try await token(of: name, lease) != nil else { return }
    try await store.endSession(lease)
  }

  /// Nil without such a candidate. A caller must not reach the leases of entries by their IDs.
  private func token(of name: String, _ lease: LeaseID) async throws(SidecarStoreError) -> Int64? {
    let record = try await store.get([Self.key(name, lease)])[0]
    return record?.lease == lease ? record?.createRevision : nil
  }

  // MARK: Holders

  /// Nil if the lock is free. While the holder's revision is `known`, or 0 for a free lock, the call returns only at the
  /// end of `wait`.
  package func holder(
    of name: String, known: Int64, waiting wait: RecordWait?
  ) async throws(SidecarStoreError) -> Holder? {
    let prefix = Bytes("\(name)/")
    let first = try await oldest(below: prefix)
    guard let wait, first.records.first?.modRevision ?? 0 == known else { return first.records.first.map(Holder.init) }
    let failure = await withTaskGroup(of: SidecarStoreError?.self) { group in
      group.addTask {
        await wait.untilEnd()
        return nil
      }
      group.addTask { await untilChange(of: first.records.first?.key, below: prefix, after: first.revision) }
      defer { group.cancelAll() }
      return await group.next() ?? nil
    }
    if let failure { throw failure }
    return try await oldest(below: prefix).records.first.map(Holder.init)
  }

  private func oldest(below prefix: Bytes) async throws(SidecarStoreError) -> RangeResult {
    var query = RangeQuery(.prefix(prefix), limit: 1)
    query.sortTarget = .create
    query.sortOrder = .ascend
    return try await store.range(query)
  }

  /// Without a key, any change below the prefix counts. Returns the failure of the watch.
  private func untilChange(of key: Bytes?, below prefix: Bytes, after revision: Int64) async -> SidecarStoreError? {
    do {
      for try await batch in store.watch(prefix: prefix, from: revision + 1, telling: .changes) {
        if batch.events.contains(where: { key == nil || $0.record.key == key }) { return nil }
      }
      return .unavailable("the watch on \(prefix) has ended")
    } catch {
      return .unavailable("the watch on \(prefix) has failed: \(error)")
    }
  }

  /// The locks and elections that have a candidate, sorted by name.
  package func list() async throws(SidecarStoreError) -> Listing {
    var listing = Listing()
    var queues: [String: [KeyRecord]] = [:]
    let before = KeyRange.halfOpen(start: Bytes([0]), end: store.layout.prefix)
    for range in [before, store.layout.prefix.prefixEnd.map(KeyRange.from)].compactMap(\.self) {
      var query = RangeQuery(range, limit: Self.maxListedKeys)
      query.keysOnly = true
      let found = try await store.range(query)
      if found.more { listing.isComplete = false }
      // etcd 3.7 leaves the lease out of such an answer. The values of other keys may be large, and are not read.
      for case let record? in try await store.get(found.records.map(\.key).filter(Self.endsLikeCandidate)) {
        if let name = Self.name(of: record) { queues[name, default: []].append(record) }
      }
    }
    for (name, queue) in queues.sorted(by: { $0.key < $1.key }) {
      guard let oldest = queue.min(by: { $0.createRevision < $1.createRevision }) else { continue }
      listing.locks.append((name, Holder(oldest), queue.count - 1))
    }
    return listing
  }
}
