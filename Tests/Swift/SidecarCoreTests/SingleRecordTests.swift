import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import Testing

/// Entries whose record is on the lease itself (`EntryForm.single`).
@Suite("Single records") struct SingleRecordTests {
  private static let lease: LeaseID = 77
  private static let revision: Int64 = 5

  private let layout = StoreLayout()
  private let entry = EntryName(cache: "c", key: "k")
  private let live = EntryRecord(sizeBytes: 9, registeredAtMilliseconds: 1, ttlMilliseconds: 10_000)
  private let marker = EntryMarker(generation: 1, grantedMilliseconds: 11_250)

  private var key: Bytes { layout.record(entry) }

  private func planner(_ flag: String = "c:ttl=10s,jitter=0") throws -> EntryPlanner {
    EntryPlanner(layout: layout, policy: try CachePolicy(flag: flag), now: StoreMoment(store: 2, wall: 3))
  }

  private func plan(_ request: EntryRequest, _ stored: StoredEntry) throws -> EntryPlan {
    try planner().plan(request, stored, newLease: 8)
  }

  private func record(_ value: Bytes, lease: LeaseID = 0) -> KeyRecord {
    KeyRecord(key: key, value: value, createRevision: 2, modRevision: Self.revision, version: 1, lease: lease)
  }

  private func leased(isDue: Bool = false) throws -> StoredEntry {
    try StoredEntry(
      entry, record: record(live.encoded(with: marker), lease: Self.lease), marker: nil, form: .single, isDue: isDue)
  }

  private var evicting: EntryRecord {
    var record = live
    record.state = .evicting(sequence: 6, reason: .expired)
    return record
  }

  // MARK: Values

  @Test("A record on a lease has the marker's fields in its value")
  func values() throws {
    for isHold in [false, true] {
      for idle in [0, 77] as [Int64] {
        let marker = EntryMarker(generation: 3, grantedMilliseconds: 9, idleMilliseconds: idle, isHold: isHold)
        var record = live
        record.generation = 3
        record.labels = ["a": "b"]
        let decoded = try EntryRecord.decode(record.encoded(with: marker))
        #expect(decoded.record == record)
        #expect(decoded.marker == marker)
      }
    }
    #expect(try EntryRecord.decode(live.encoded()).marker == nil)
  }

  @Test("Unknown flags and versions in a record are refused")
  func laterValues() throws {
    var value = live.encoded(with: marker).array
    value[1] = 4
    #expect(throws: DecodingFailure.self) { try EntryRecord.decode(Bytes(value)) }
    value = live.encoded(with: marker).array
    value[0] = 6
    #expect(throws: DecodingFailure.unknownVersion(6)) { try EntryRecord.decode(Bytes(value)) }
  }

  // MARK: Steps

  @Test("A registration writes one key, on the lease")
  func registration() throws {
    guard case .change(let change, .registered, 8, _) = try plan(.hit, StoredEntry(absent: entry, form: .single)) else {
      Issue.record("nothing is registered")
      return
    }
    #expect(change.comparisons == [.isAt(key, revision: 0)])
    #expect(change.grants.map(\.id) == [8])
    guard case .put(let put)? = change.operations.first, change.operations.count == 1 else {
      Issue.record("\(change.operations)")
      return
    }
    #expect(put.key == key && put.lease == 8)
    #expect(try EntryRecord.decode(put.value).marker == marker)
  }

  @Test("A hit renews the record's own lease")
  func renewal() throws {
    guard case .renew(let renewal) = try plan(.hit, try leased()) else {
      Issue.record("the lease is not renewed")
      return
    }
    #expect(renewal.lease == Self.lease && renewal.markerRevision == Self.revision)
  }

  @Test("A hit on an entry whose lease is over writes the record")
  func lateHit() throws {
    guard case .change(let change, .renewed, 8, _) = try plan(.hit, try leased(isDue: true)) else {
      Issue.record("the entry does not get another lease")
      return
    }
    // This is what an eviction that is decided at the same time compares.
    #expect(change.comparisons == [.isAt(key, revision: Self.revision)])
    #expect(change.revokes == [], "the old lease ends when the record leaves it")
    var used = live
    used.lastUse = LastUse(at: StoreMoment(store: 2, wall: 3), windowMilliseconds: 1_250)
    #expect(change.after == used)
  }

  @Test("A changed attribute moves the record to another lease, and a size alone does not")
  func attributes() throws {
    let registration = EntryRegistration(ttlMilliseconds: 20_000)
    guard case .change(let change, .updated, 8, _) = try plan(.register(registration), try leased()) else {
      Issue.record("nothing is updated")
      return
    }
    #expect(change.revokes == [] && change.operations.count == 1)
    var unsized = live
    unsized.sizeBytes = 0
    let stored = try StoredEntry(
      entry, record: record(unsized.encoded(with: marker), lease: Self.lease), marker: nil, form: .single)
    let imported = EntryRegistration(sizeBytes: 7, idleMilliseconds: 1)
    guard case .change(let sized, .known, Self.lease, _) = try plan(.register(imported), stored),
      case .put(let put)? = sized.operations.first
    else {
      Issue.record("the size is not added")
      return
    }
    #expect(put.ignoresLease && put.lease == 0)
    #expect(try EntryRecord.decode(put.value).marker == marker)
  }

  @Test("An eviction in bulk compares only the record")
  func bulk() throws {
    let stored = try leased(isDue: true)
    let candidate = EvictionCandidate(
      entry: entry, record: try #require(stored.record), recordRevision: stored.recordRevision, reason: .expired,
      form: stored.form)
    let head = JournalHead(epoch: 1, next: 6, first: 1, appendID: 2)
    let plan = JournalPlanner(layout: layout).evictions([candidate], after: head, appendID: 3)
    guard case .inBulk(let request) = plan.changes else {
      Issue.record("\(plan.changes)")
      return
    }
    #expect(request.items.map(\.absentKey) == [Bytes()])
    #expect(request.items.map(\.modRevision) == [Self.revision])
    let after = try EntryRecord.decode(request.items[0].value)
    #expect(after.record.state == .evicting(sequence: 6, reason: .expired) && after.marker == nil)
  }

  @Test("An entry whose blob is gone is deleted with one operation")
  func goneBlob() throws {
    var second = live
    second.generation = 2
    let marker = EntryMarker(generation: 2, grantedMilliseconds: 11_250)
    let stored = try StoredEntry(
      entry, record: record(second.encoded(with: marker), lease: Self.lease), marker: nil, form: .single)
    let rule = AcknowledgementRule(
      of: stored, sequence: 6, generation: 1, isLast: true, blobIsGone: true, layout: layout)
    #expect(rule.change?.operations == [.delete(DeleteRequest(.single(key)))])
    #expect(rule.change?.revokes == [])
  }

  // MARK: What is owed

  @Test("A scan leaves records on leases to the evictor")
  func scan() throws {
    var scan = OwedScan(layout: layout, collectsLive: true)
    scan.add(records: [record(live.encoded(with: marker), lease: Self.lease)], markerKeys: [])
    #expect(scan.owed == [])
    #expect(scan.takeLive().map(\.ownMarker) == [marker])
    // Its lease was revoked, or the evictor has taken it off for a slow cache.
    scan.add(records: [record(live.encoded(with: marker))], markerKeys: [])
    #expect(scan.owed.map(\.entry) == [entry])
  }

  private func ended(
    _ value: Bytes?, previousLease: LeaseID = 0, cause: DeletionCause = .deleted
  ) -> EvictionPlanner.EndedLease? {
    let record = record(value ?? Bytes())
    let event = KeyspaceEvent(
      kind: value == nil ? .delete(cause) : .put, record: record, previous: nil, previousLease: previousLease)
    return EvictionPlanner(layout: layout).endedLeases(in: [event]).first
  }

  @Test("A watch on records tells which leases have ended before their time")
  func watchedRecords() {
    #expect(ended(evicting.encoded()) == nil, "the time was over, and nobody remembers a renewal")
    var deleted = evicting
    deleted.state = .evicting(sequence: 6, reason: .deleted)
    #expect(ended(deleted.encoded())?.cause == .ended)
    #expect(ended(deleted.encoded())?.isOwed == false)
    #expect(ended(live.encoded()) == nil, "a pair: its marker has the lease")
    #expect(ended(live.encoded(with: marker))?.isOwed == true, "the lease was revoked")
    #expect(ended(nil)?.cause == .removed)
    #expect(ended(nil, previousLease: Self.lease)?.cause == .ended)
    #expect(ended("?") == nil)
  }

  @Test("A watch may leave out evictions of records whose time was over, and nothing else")
  func expiries() {
    let planner = EvictionPlanner(layout: layout)
    func isExpiry(_ value: Bytes, _ kind: KeyspaceEvent.Kind = .put) -> Bool {
      let event = KeyspaceEvent(kind: kind, record: record(value), previous: nil)
      #expect(!planner.isExpiry(event) || planner.endedLeases(in: [event]).isEmpty)
      return planner.isExpiry(event)
    }
    #expect(isExpiry(evicting.encoded()))
    var deleted = evicting
    deleted.state = .evicting(sequence: 6, reason: .deleted)
    #expect(!isExpiry(deleted.encoded()))
    #expect(!isExpiry(live.encoded(with: marker)))
    #expect(!isExpiry("?"))
    #expect(!isExpiry(Bytes(), .delete(.deleted)))
  }

  @Test("Each removal is reported with its revision")
  func removals() {
    let removals = (Int64(1)...3).map { revision in
      var removal = record(Bytes())
      removal.modRevision = revision
      return KeyspaceEvent(kind: .delete(.deleted), record: removal, previous: nil)
    }
    let ended = EvictionPlanner(layout: layout).endedLeases(in: removals)
    #expect(ended.map(\.revision) == [1, 2, 3])
    #expect(ended.allSatisfy { $0.cause == .removed && !$0.isOwed })
  }

  @Test("An entry that ended twice in one batch is reported once, with the gravest cause")
  func twice() {
    let planner = EvictionPlanner(layout: layout)
    var removal = record(Bytes())
    removal.modRevision = 9
    let ended = planner.endedLeases(in: [
      KeyspaceEvent(kind: .put, record: record(live.encoded(with: marker)), previous: nil),
      KeyspaceEvent(kind: .delete(.deleted), record: removal, previous: nil),
    ])
    #expect(ended.map(\.revision) == [9])
    #expect(ended.map(\.cause) == [.ended])
    #expect(ended.map(\.isOwed) == [false])
  }

  /// A conversion would otherwise leave something in memory for each entry of the cache.
  @Test("A marker that goes alone ends no renewals where records are watched")
  func loneMarker() {
    let planner = EvictionPlanner(layout: layout)
    let gone = KeyspaceEvent(
      kind: .delete(.deleted),
      record: KeyRecord(key: layout.marker(entry), value: "", createRevision: 0, modRevision: 5, version: 0),
      previous: nil)
    var deleted = evicting
    deleted.state = .evicting(sequence: 6, reason: .deleted)
    let evicted = KeyspaceEvent(kind: .put, record: record(deleted.encoded()), previous: nil)
    #expect(planner.endedLeases(in: [gone]).map(\.cause) == [.ended], "an etcd tells only of markers")
    #expect(planner.endedLeases(in: [gone], includesRecords: true).map(\.cause) == [.removed])
    for events in [[gone, evicted], [evicted, gone]] {
      #expect(planner.endedLeases(in: events, includesRecords: true).map(\.cause) == [.ended])
    }
  }

  @Test("The removal of an old record leaves newer knowledge of its key")
  func dropped() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    let renewed = RenewedLease(
      lease: 1, generation: 1, markerRevision: 7, issuedAtMilliseconds: 0, windowMilliseconds: 100)
    coalescer.remember("k", renewed, at: 0)
    coalescer.drop("k", revision: 6, at: 0)
    #expect(coalescer.hit("k", at: 1) == .coalesced)
    coalescer.drop("k", revision: 8, at: 0)
    #expect(coalescer.knownCount == 0)
    #expect(coalescer.hit("k", at: 2) == .renew(nil, number: 0))
  }

  @Test("A late answer to a renewal does not bring back an entry that was evicted and removed meanwhile")
  func lateRenewal() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    #expect(coalescer.hit("k", at: 0) == .renew(nil, number: 0))
    coalescer.forget("k", revision: 8, at: 1)
    coalescer.drop("k", revision: 9, at: 2)
    let renewed = RenewedLease(
      lease: 1, generation: 1, markerRevision: 7, issuedAtMilliseconds: 0, windowMilliseconds: 100)
    coalescer.remember("k", renewed, at: 3)
    coalescer.finish("k")
    #expect(coalescer.hit("k", at: 4) == .renew(nil, number: 0))
  }

  // MARK: Conversion

  private func pairMarker(_ lease: LeaseID = lease) -> KeyRecord {
    KeyRecord(
      key: layout.marker(entry), value: marker.encoded(), createRevision: 2, modRevision: 4, version: 1, lease: lease)
  }

  @Test("A pair becomes a single record on the marker's lease")
  func conversion() throws {
    let conversion = try #require(PairConversion(record: record(live.encoded()), marker: pairMarker()))
    #expect(
      conversion.comparisons
        == [.isAt(key, revision: Self.revision), .isAt(layout.marker(entry), revision: 4)])
    #expect(
      conversion.operations == [
        .put(PutRequest(key, live.encoded(with: marker), lease: Self.lease)),
        .delete(DeleteRequest(.single(layout.marker(entry)))),
      ])
  }

  @Test("Only a live pair is converted")
  func unconverted() {
    #expect(PairConversion(record: record(evicting.encoded()), marker: pairMarker()) == nil)
    #expect(PairConversion(record: record("?"), marker: pairMarker()) == nil)
    #expect(PairConversion(record: record(live.encoded()), marker: pairMarker(0)) == nil)
    #expect(PairConversion(record: record(live.encoded(with: marker), lease: 3), marker: pairMarker()) == nil)
  }
}
