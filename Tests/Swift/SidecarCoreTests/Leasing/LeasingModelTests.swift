import CacheSidecar
import Foundation
import Primitives
import SidecarCore
import Testing

/// Models sidecars that share leases on a store that behaves like etcd at its worst, step by step in one thread. Clocks
/// begin at any time, and answers come late. Sidecars are suspended at any point and then continue. The evictor
/// changes, leases get their whole TTL again, and only a few of them expire at a time.
///
/// The tests check that no entry is evicted before its TTL has passed since its last accepted hit. Without
/// disturbances, they also check that no entry is evicted later than promised.
@Suite struct LeasingModelTests {
  static let ttl: Int64 = 6_000
  static let window: Int64 = 2_000

  private struct Marker {
    var deadline: Int64
    var lease: LeaseID
    var revision: Int
  }

  private struct Lease {
    var seconds: Int64
    var endsAt: Int64
  }

  private struct Sidecar {
    var offset: Int64
    var book = SharedLeaseBook()
    var estimate = StoreClockEstimate()
    var known: [Int: (revision: Int, freshUntil: Int64)] = [:]
    var keeper: (keeper: StoreClockKeeper, revision: Int, nextTick: Int64)?
    var pausedUntil: Int64 = 0
    /// The actions that it has decided but not yet carried out, with the real time at which they happen.
    var pending: [(at: Int64, action: Action)] = []
  }

  private enum Action {
    case put(key: Int, Marker, expected: Int, fresh: Int64, hitAt: Int64, issuedAt: Int64)
    case tick(StoreClockRecord, revision: Int, issuedAt: Int64)
  }

  private struct World {
    var now: Int64 = 50_000
    var markers: [Int: Marker] = [:]
    var leases: [LeaseID: Lease] = [:]
    var nextLease: LeaseID = 1
    var revision = 1
    var clock = (record: StoreClockRecord(), revision: 1)
    var sidecars: [Sidecar]
    var lastHit: [Int: Int64] = [:]
    var early: [String] = []
    var latest: Int64 = 0
    var ends = (byLease: 0, bySweep: 0)
    var generator: SeededGenerator
    let isCalm: Bool

    init(seed: UInt64, isCalm: Bool) {
      generator = SeededGenerator(seed: seed)
      self.isCalm = isCalm
      sidecars = (0..<3).map { Sidecar(offset: Int64($0) * 1_000_000 - 500_000) }
    }

    mutating func random(_ range: ClosedRange<Int64>) -> Int64 { Int64.random(in: range, using: &generator) }

    // MARK: The store

    mutating func ended(_ key: Int, bySweep: Bool) {
      markers[key] = nil
      revision += 1
      let idle = now - (lastHit[key] ?? now)
      if idle < ttl { early.append("\(key) after \(idle) ms, \(bySweep ? "swept" : "by its lease")") }
      latest = max(latest, idle)
      if bySweep { ends.bySweep += 1 } else { ends.byLease += 1 }
    }

    mutating func expireLeases() {
      // In a calm store, leases are renewed by changes of leader all the time, so that the sweeper has to end the
      // markers.
      for id in leases.filter({ $0.value.endsAt <= now }).keys.sorted().prefix(2) {
        leases[id] = nil
        for key in markers.filter({ $0.value.lease == id }).keys.sorted() { ended(key, bySweep: false) }
      }
      if random(0...(isCalm ? 20 : 300)) == 0 {
        leases = leases.mapValues { Lease(seconds: $0.seconds, endsAt: now + $0.seconds * 1_000) }
      }
    }

    // MARK: A sidecar

    mutating func own(_ index: Int) -> Int64 { now + sidecars[index].offset }

    mutating func hit(_ key: Int, at index: Int) {
      let own = own(index)
      if let known = sidecars[index].known[key], markers[key]?.revision == known.revision, own <= known.freshUntil {
        lastHit[key] = now
        return
      }
      if sidecars[index].estimate.isOld(at: own) { sidecars[index].estimate.note(clock.record, issuedAt: own) }
      let estimated = sidecars[index].estimate.clock(at: own)!
      let terms = EntryLease(id: 0, ttlMilliseconds: ttl + window, windowMilliseconds: window)
      while true {
        switch sidecars[index].book.place(terms, clock: estimated, now: own) {
        case .nowhere(let deadline, let seconds):
          nextLease += 1
          // The lease is granted while the answer is on its way.
          leases[nextLease] = Lease(seconds: seconds, endsAt: now + random(0...50) + seconds * 1_000)
          sidecars[index].book.add(nextLease, deadline: deadline, seconds: seconds, issuedAt: own)
          continue
        case .under(let lease, let deadline, let fresh):
          let expected = markers[key]?.revision ?? 0
          sidecars[index].pending.append(
            (
              now + random(0...(isCalm ? 20 : 900)),
              .put(
                key: key, Marker(deadline: deadline, lease: lease, revision: 0), expected: expected, fresh: fresh,
                hitAt: now, issuedAt: own)
            ))
        }
        return
      }
    }

    mutating func act(_ index: Int) {
      let due = sidecars[index].pending.filter { $0.at <= now }
      sidecars[index].pending.removeAll { $0.at <= now }
      for (_, action) in due {
        switch action {
        case .put(let key, var marker, let expected, let fresh, let hitAt, let issuedAt):
          guard markers[key]?.revision ?? 0 == expected, leases[marker.lease] != nil else { continue }
          // If the answer comes too late, the hit has to be processed again.
          let isAccepted = own(index) - issuedAt <= max(fresh, 1_000)
          revision += 1
          marker.revision = revision
          markers[key] = marker
          guard isAccepted else { continue }
          lastHit[key] = max(lastHit[key] ?? 0, hitAt)
          sidecars[index].known[key] = (revision, issuedAt + fresh)
        case .tick(let record, let known, let issuedAt):
          guard clock.revision == known, sidecars[index].keeper != nil else {
            sidecars[index].keeper = nil
            continue
          }
          revision += 1
          clock = (record, revision)
          sidecars[index].keeper!.revision = revision
          sidecars[index].keeper!.keeper.note(record, issuedAt: issuedAt, answeredAt: own(index))
          sidecars[index].keeper!.nextTick = own(index) + 1_000
        }
      }
      keep(index)
    }

    mutating func keep(_ index: Int) {
      guard let office = sidecars[index].keeper else { return }
      for key in markers.filter({ $0.value.deadline <= office.keeper.reached }).keys.sorted() {
        ended(key, bySweep: true)
      }
      let own = own(index)
      guard own >= office.nextTick else { return }
      sidecars[index].keeper!.nextTick = .max
      sidecars[index].pending.append(
        (
          now + random(0...(isCalm ? 5 : 700)),
          .tick(office.keeper.next(at: own), revision: office.revision, issuedAt: own)
        ))
    }

    mutating func takeOffice(_ index: Int) {
      let own = own(index)
      sidecars[index].keeper = (
        StoreClockKeeper(taking: clock.record, answeredAt: own, tickMilliseconds: 1_000), clock.revision, own + 1_000
      )
    }

    mutating func step() {
      now += random(1...40)
      expireLeases()
      let index = Int(random(0...2))
      if sidecars[index].pausedUntil <= now {
        act(index)
        if random(0...3) == 0 { hit(Int(random(0...30)), at: index) }
      }
      guard !isCalm else { return }
      if random(0...400) == 0 { sidecars[index].pausedUntil = now + random(100...15_000) }
      // The former evictor continues until it learns of the change.
      if random(0...250) == 0 { takeOffice(index) }
    }
  }

  /// Set `LEASING_SEEDS=1000` to test more seeds.
  static let seeds = UInt64(getenv("LEASING_SEEDS").flatMap { Int(String(cString: $0)) } ?? 12)

  @Test("No entry is evicted early in random runs", arguments: UInt64(0)..<seeds) func neverEarly(seed: UInt64) {
    var world = World(seed: seed, isCalm: false)
    world.takeOffice(0)
    for _ in 0..<10_000 { world.step() }
    #expect(world.early == [])
    #expect(world.ends.byLease > 0 && world.ends.bySweep > 0, "both ways are tried: \(world.ends)")
  }

  @Test("The sweeper evicts on time when leases never end", arguments: UInt64(0)..<(seeds / 2)) func sweeper(
    seed: UInt64
  ) {
    var world = World(seed: seed, isCalm: true)
    world.takeOffice(0)
    for _ in 0..<8_000 { world.step() }
    #expect(world.early == [])
    #expect(world.ends.bySweep > 20)
    // The limit consists of the window, the leap, two ticks, and the time that the model's own steps and answers take.
    #expect(world.latest <= Self.ttl + Self.window + 2_000 + 2_000 + 700, "\(world.latest) ms")
  }
}
