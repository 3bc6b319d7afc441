import DeliveryCore
import Keyspace
import Primitives
import Raft
import SidecarCore
import StateMachine

/// The invariants of entries, journal and deliveries. The oracle sees every revision of the sidecars' keys when the
/// first member applies it, every answer to a hit, and every delivery.
struct CacheOracle {
  struct Eviction {
    var entry: EntryName
    var generation: UInt64
    var refs: [Bytes]
    var decidedAt: Int64
    /// The time at which the eviction was cancelled or settled.
    var endedAt: Int64?
  }

  /// The events that one subscriber has received and acknowledged.
  struct Told {
    var evictions: Set<UInt64> = []
    var cancels: Set<UInt64> = []
    var acknowledged: Set<UInt64> = []
    var highest: UInt64 = 0
  }

  /// The longest time that a step may take after the faults have ended or after its cause: a request's timeout and the
  /// retries.
  static let boundMilliseconds: Int64 = 12_000

  /// The delay of a cursor's write plus one sweep, with the time that both take.
  private static let trimMilliseconds: Int64 = 6_000
  /// More than there are entries.
  private static let maxDueLeases = 1_000

  private let layout = SimulatedSidecar.layout
  private var policies: [String: CachePolicy] = [:]
  private var revision: Int64 = 0
  private var records: [EntryName: EntryRecord] = [:]
  private var markers: [EntryName: UInt64] = [:]
  /// The leases of records that have one themselves.
  private var leases: [EntryName: LeaseID] = [:]
  /// The time at which the entry's lease was over.
  private var leaseEndedAt: [EntryName: Int64] = [:]
  /// Entries whose own lease is over, and that are on another one because of an entry that refers to them. They may be
  /// evicted before it ends: that entry may have been deleted.
  private var held: Set<EntryName> = []
  /// True time before which the entry may not be evicted for age.
  private var notBefore: [EntryName: Int64] = [:]
  private var head: JournalHead?
  private var items: [UInt64: JournalItem] = [:]
  private(set) var evictions: [UInt64: Eviction] = [:]
  private var told: [String: Told] = [:]
  /// Entries whose blobs a consumer has reported as deleted.
  private var gone: Set<EntryName> = []
  /// The time of the last change of an entry.
  private var changedAt: Int64 = 0
  /// The time at which the faults ended.
  var healedAt: Int64?
  private(set) var expiredCount = 0
  private var cancelled: Set<UInt64> = []
  var cancelledCount: Int { cancelled.count }

  init(_ all: [CachePolicy] = SimulatedSidecar.policies) {
    for policy in all { policies[policy.name] = policy }
  }

  // MARK: Answers and deliveries

  /// A hit or registration that was requested at `asked` was answered, so the entry must stay alive.
  mutating func accepted(_ entry: EntryName, asked: Int64) {
    let moment = asked + policies[entry.cache]!.ttlMilliseconds * World.millisecond
    notBefore[entry] = max(notBefore[entry] ?? 0, moment)
  }

  mutating func acknowledges(_ sequences: [UInt64], as name: String, goneEntry: EntryName?) {
    told[name, default: Told()].acknowledged.formUnion(sequences)
    if let goneEntry { gone.insert(goneEntry) }
  }

  mutating func isCancelled(_ sequence: UInt64, at name: String) {
    told[name, default: Told()].cancels.insert(sequence)
  }

  /// An acknowledgement was rejected because the entry is alive again.
  func isStale(_ sequence: UInt64, at name: String, _ oracle: inout Oracle) {
    oracle.expect(
      cancelled.contains(sequence), "\(name) acknowledges \(sequence), and is refused although it was not called off")
  }

  /// Called before the subscriber receives the event: the eviction must be in force, or have been when it was last
  /// checked.
  mutating func delivers(_ event: EvictEvent, to name: String, checkedAt: Int64, _ world: World) {
    guard let eviction = evictions[event.sequence] else {
      return world.oracle.violate("\(name) is told of \(event.sequence), which was never decided")
    }
    world.oracle.expect(
      eviction.entry == event.entry && eviction.generation == event.generation,
      "\(name) is told something else of \(event.sequence) than was decided")
    world.oracle.expect(
      (eviction.endedAt ?? .max) >= checkedAt,
      "\(name) is told of \(event.sequence), but \(event.entry.path) lives again or is gone")
    guard told[name, default: Told()].evictions.insert(event.sequence).inserted else { return }
    world.oracle.expect(
      event.sequence > told[name]!.highest, "\(name) is told of \(event.sequence) after \(told[name]!.highest)")
    told[name]!.highest = event.sequence
    checkBound(since: eviction.decidedAt, "\(name) is told of \(event.sequence)", world)
  }

  /// Whether this event, an eviction or the cancel of one on request, still tells a subscriber to delete the blob.
  func isDue(_ sequence: UInt64) -> Bool {
    guard case .cancel(let entry, let eviction, _)? = items[sequence] else {
      return evictions[sequence].map { $0.endedAt == nil } ?? false
    }
    guard case .evict(_, _, .deleted, _, _, let registered, _)? = items[eviction] else { return false }
    return records[entry].map { $0.registeredAtMilliseconds == registered } ?? true
  }

  /// The earlier evictions, still in force, of entries that refer to this one.
  func pendingReferrers(of key: Bytes, in cache: String, before sequence: UInt64) -> [UInt64] {
    let earlier = evictions.filter { $0.key < sequence && $0.value.endedAt == nil && $0.value.entry.cache == cache }
    return earlier.filter { $0.value.refs.contains(key) }.keys.sorted()
  }

  private func checkBound(since: Int64, _ what: @autoclosure () -> String, _ world: World) {
    guard let healedAt else { return }
    let late = (world.now - max(since, healedAt)) / World.millisecond
    world.oracle.expect(late <= Self.boundMilliseconds, "\(what()) \(late) ms late")
  }

  /// Records events that a member has applied; skips revisions that another member has applied before.
  mutating func applied(_ events: [KeyspaceEvent], _ world: World) {
    var rest = events.drop { $0.record.modRevision <= revision }
    while let first = rest.first {
      let number = first.record.modRevision
      let group = rest.prefix { $0.record.modRevision == number }
      rest = rest.dropFirst(group.count)
      revision = number
      let own = group.filter { $0.record.key.hasPrefix(layout.prefix) }
      if !own.isEmpty { note(own, world) }
    }
  }

  private mutating func note(_ events: [KeyspaceEvent], _ world: World) {
    var changed: [EntryName: EntryRecord?] = [:]
    var touched: Set<EntryName> = []
    var newHead: JournalHead?
    var chunk: JournalChunk?
    do {
      for event in events {
        let key = event.record.key
        let isPut = event.kind == .put
        if key == layout.journalHead {
          newHead = try JournalHead(decoding: event.record.value)
        } else if key.hasPrefix(layout.allJournalChunks) {
          if isPut { chunk = try JournalChunk(decoding: event.record.value) }
        } else if key.hasPrefix(layout.allRecords), let entry = layout.entry(of: key) {
          let stored = isPut ? try EntryRecord.decode(event.record.value) : nil
          changed[entry] = .some(stored?.record)
          touched.insert(entry)
          let lease = isPut && event.record.lease != 0 ? event.record.lease : nil
          if let lease, lease != leases[entry] { lives(entry, by: stored?.marker) }
          leases[entry] = lease
        } else if key.hasPrefix(layout.allMarkers), let entry = layout.entry(of: key) {
          let marker = isPut ? try EntryMarker(decoding: event.record.value) : nil
          markers[entry] = marker?.generation
          touched.insert(entry)
          if let marker { lives(entry, by: marker) }
        }
      }
    } catch {
      return world.oracle.violate("a sidecar's value cannot be read: \(error)")
    }
    if let newHead { note(newHead, chunk, &world.oracle) }
    if !changed.isEmpty { changedAt = world.now }
    for (entry, after) in changed {
      let before = records[entry]
      records[entry] = after
      change(entry, before, after, chunk, world)
    }
    for entry in touched { checkLease(entry, world) }
  }

  /// The entry has another lease.
  private mutating func lives(_ entry: EntryName, by marker: EntryMarker?) {
    leaseEndedAt[entry] = nil
    if marker?.isHold ?? false { held.insert(entry) } else { held.remove(entry) }
  }

  /// Records which entries are due on the first member that knows it. They remain due until they are written.
  mutating func noteDue(on machine: StateMachine, _ world: World) {
    guard machine.keyspace.revision >= revision else { return }
    for due in machine.dueKeys(limit: Self.maxDueLeases) {
      guard let entry = layout.entry(of: due.key), leaseEndedAt[entry] == nil else { continue }
      leaseEndedAt[entry] = world.now
    }
  }

  /// The journal must stay dense, and items that are not settled must not be trimmed.
  private mutating func note(_ new: JournalHead, _ chunk: JournalChunk?, _ oracle: inout Oracle) {
    let before = head ?? JournalHead(epoch: new.epoch)
    head = new
    oracle.expect(new.epoch == before.epoch, "the journal has begun anew")
    oracle.expect(new.first >= before.first && new.first <= new.next, "the journal's beginning falls")
    for sequence in before.first..<max(before.first, new.first) {
      oracle.expect(evictions[sequence].map { $0.endedAt != nil } ?? true, "\(sequence) is owed and trimmed")
    }
    oracle.expect(
      new.next == before.next + UInt64(chunk?.items.count ?? 0), "the journal goes from \(before.next) to \(new.next)")
    guard let chunk else { return }
    oracle.expect(chunk.firstSequence == before.next, "a chunk begins with \(chunk.firstSequence), not \(before.next)")
    for (offset, item) in chunk.items.enumerated() { items[chunk.firstSequence + UInt64(offset)] = item }
  }

  private mutating func checkLease(_ entry: EntryName, _ world: World) {
    let (marker, lease) = (markers[entry], leases[entry])
    if marker == nil, lease == nil {
      if records[entry]?.state == .live, leaseEndedAt[entry] == nil { leaseEndedAt[entry] = world.now }
      return
    }
    world.oracle.expect(marker == nil || lease == nil, "\(entry.path) has a marker and a lease of its own")
    guard let record = records[entry] else { return world.oracle.violate("\(entry.path) has a marker and no record") }
    world.oracle.expect(record.state == .live, "\(entry.path) is evicted and has a lease")
    world.oracle.expect(
      marker == nil || record.generation == marker, "the marker of \(entry.path) is of another generation")
  }

  // MARK: An entry's life

  private mutating func change(
    _ entry: EntryName, _ before: EntryRecord?, _ after: EntryRecord?, _ chunk: JournalChunk?, _ world: World
  ) {
    switch (before?.state, after?.state) {
    case (nil, .live?): world.oracle.expect(after!.generation == 1, "\(entry.path) begins at another generation")
    case (.live?, .live?):
      world.oracle.expect(after!.generation == before!.generation, "\(entry.path) changes its generation alive")
    case (.live?, .evicting(let sequence, let reason)?): evicts(entry, after!, sequence, reason, world)
    case (.evicting(let old, _)?, .evicting(let new, _)?):
      world.oracle.expect(
        old == new && after!.generation == before!.generation && after!.acknowledged,
        "\(entry.path) is evicted as \(new) while it is as \(old)")
    case (.evicting(let sequence, _)?, .live?): revives(entry, after!, before!, sequence, chunk, world)
    case (.evicting(let sequence, _)?, nil):
      evictions[sequence]?.endedAt = world.now
      for name in policies[entry.cache]!.subscribers {
        world.oracle.expect(
          told[name]?.acknowledged.contains(sequence) ?? false,
          "\(entry.path) is settled as \(sequence) without \(name)")
      }
      checkDependants(entry, world)
    case (.live?, nil):
      world.oracle.expect(gone.contains(entry), "\(entry.path) goes alive")
      checkDependants(entry, world)
      notBefore[entry] = nil
    case (nil, .evicting?): world.oracle.violate("\(entry.path) is evicted without having lived")
    case (nil, nil): break
    }
  }

  private mutating func evicts(
    _ entry: EntryName, _ record: EntryRecord, _ sequence: UInt64, _ reason: EvictionReason, _ world: World
  ) {
    guard case .evict(entry, record.generation, reason, _, _, _, _)? = items[sequence], evictions[sequence] == nil
    else {
      return world.oracle.violate("\(entry.path) is evicted as \(sequence), which the journal knows otherwise")
    }
    evictions[sequence] = Eviction(entry: entry, generation: record.generation, refs: record.refs, decidedAt: world.now)
    world.oracle.expect(
      markers[entry] == nil && (reason != .expired || leaseEndedAt[entry] != nil || held.contains(entry)),
      "\(entry.path) is evicted as \(sequence) while its lease runs")
    defer { notBefore[entry] = nil }
    checkReferrers(entry, sequence, world)
    guard reason == .expired else { return }
    expiredCount += 1
    let early = ((notBefore[entry] ?? 0) - world.now) / World.millisecond
    world.oracle.expect(early <= 0, "\(entry.path) is evicted as \(sequence), \(early) ms early")
    if let ended = leaseEndedAt[entry] {
      checkBound(since: ended, "\(entry.path) is evicted as \(sequence)", world)
    }
  }

  /// No live entry may refer to the evicted one, unless both are in one reference cycle.
  private func checkReferrers(_ entry: EntryName, _ sequence: UInt64, _ world: World) {
    for (name, record) in records where name.cache == entry.cache && name != entry && record.state == .live {
      guard record.refs.contains(entry.key), !reaches(entry, name) else { continue }
      world.oracle.violate("\(entry.path) is evicted as \(sequence) while \(name.path) lives and refers to it")
    }
  }

  /// An entry whose blob is deleted may have no live referrer.
  private func checkDependants(_ entry: EntryName, _ world: World) {
    for (name, record) in records where name.cache == entry.cache && name != entry && record.state == .live {
      world.oracle.expect(
        !record.refs.contains(entry.key), "\(entry.path) is gone while \(name.path) lives and refers to it")
    }
  }

  private func reaches(_ start: EntryName, _ target: EntryName) -> Bool {
    var seen: Set = [start]
    var open = [start]
    while let name = open.popLast() {
      for ref in records[name]?.refs ?? [] {
        let next = EntryName(cache: name.cache, key: ref)
        if next == target { return true }
        if seen.insert(next).inserted { open.append(next) }
      }
    }
    return false
  }

  private mutating func revives(
    _ entry: EntryName, _ after: EntryRecord, _ before: EntryRecord, _ sequence: UInt64, _ chunk: JournalChunk?,
    _ world: World
  ) {
    cancelled.insert(sequence)
    evictions[sequence]?.endedAt = world.now
    world.oracle.expect(
      after.generation == before.generation + 1, "\(entry.path) lives again as generation \(after.generation)")
    world.oracle.expect(
      chunk?.items.contains(.cancel(entry, of: sequence, generation: after.generation)) ?? false,
      "\(entry.path) lives again and nobody is told")
  }

  // MARK: The end

  /// Long after the last fault and the last request, every entry must have been evicted, delivered, acknowledged and
  /// removed.
  func checkEnd(_ oracle: inout Oracle, now: Int64) {
    for (entry, record) in records {
      oracle.violate("\(entry.path) is \(record.state) at the end, its lease ended: \(leaseEndedAt[entry] != nil)")
    }
    let isTrimmed = head.map { $0.first == $0.next } ?? true
    oracle.expect(
      isTrimmed || now - changedAt < Self.trimMilliseconds * World.millisecond,
      "the journal is not trimmed: \(String(describing: head))")
    for (sequence, item) in items {
      guard case .cancel(let entry, _, _) = item else { continue }
      for name in policies[entry.cache]!.subscribers {
        oracle.expect(told[name]?.cancels.contains(sequence) ?? false, "\(name) is never told of cancel \(sequence)")
      }
    }
  }
}
