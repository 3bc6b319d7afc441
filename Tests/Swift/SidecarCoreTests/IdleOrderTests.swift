import Primitives
import ShortForm
import SidecarCore
import Testing

@Suite struct IdleOrderTests {
  /// A cache whose entries have ten bytes, and whose clocks agree.
  private struct Cache {
    let rules: CacheRules
    var uses: [Bytes: Int64] = [:]
    var news = LimitNews()
    var order: IdleOrder?
    var walkCount = 0

    static func record(usedAt used: Int64, registeredAt registered: Int64) -> EntryRecord {
      var record = EntryRecord(sizeBytes: 10, registeredAtMilliseconds: registered, ttlMilliseconds: 1)
      record.lastUse = LastUse(at: StoreMoment(store: used, wall: used), windowMilliseconds: 0)
      return record
    }

    mutating func add(_ key: Bytes, usedAt used: Int64, at now: Int64) {
      uses[key] = used
      news.note(key, before: nil, after: Self.record(usedAt: used, registeredAt: now), at: now)
    }

    mutating func walk(for goal: SpaceGoal, at now: Int64) {
      var totals = CacheTotals()
      totals.add(Self.record(usedAt: 0, registeredAt: 0), Int64(uses.count))
      var new = IdleOrder(
        for: goal.need(of: rules.policy.name), of: totals, rules: rules, at: .init(steady: now, wall: now))
      for (key, used) in uses {
        let record = Self.record(usedAt: used, registeredAt: used)
        let entry = AgedEntry(key: key, record: record, remainingMilliseconds: 1, idleMilliseconds: now - used)
        new.add(entry, usage: DiskUsage(), isKept: false)
      }
      new.admit([])
      _ = news.takeArrivals(under: rules.policy)
      order = new
      walkCount += 1
    }
  }

  /// As `EvictionRounds` does it. Returns the last uses of the evicted entries.
  private func evict(_ count: Int64, from caches: inout [Cache], at now: Int64) throws -> [Int64] {
    var evicted: [Int64] = []
    while evicted.count < count {
      let needed = Dictionary(
        uniqueKeysWithValues: caches.map { ($0.rules.policy.name, 10 * (count - Int64(evicted.count))) })
      var shortage = DiskShortage(disk: "d", neededBytes: needed, mostUnsized: 8)
      shortage.hardMarkBytes = needed
      let goal = SpaceGoal.disk(shortage)
      var sources: [SpaceGoal.Source] = []
      for place in caches.indices {
        if caches[place].order == nil { caches[place].walk(for: goal, at: now) }
        let policy = caches[place].rules.policy
        let arrivals = caches[place].news.takeArrivals(under: policy)
        caches[place].order?.admit(try #require(arrivals))
        sources.append(
          SpaceGoal.Source(try #require(caches[place].order), rules: caches[place].rules, usage: DiskUsage()))
      }
      let plan = goal.plan(from: sources, mostVictims: 50, at: .init(steady: now, wall: now))
      for place in caches.indices {
        let name = caches[place].rules.policy.name
        let victims = plan.victims.filter { $0.cache == name }
        for victim in victims where caches[place].uses[victim.key] == now - victim.idleMilliseconds {
          caches[place].uses[victim.key] = nil
          evicted.append(now - victim.idleMilliseconds)
        }
        caches[place].order?.remove(victims, stayedAmount: EntryAmount())
        caches[place].order?.isFresh = false
        if plan.shortfall == .order(of: name) { caches[place].walk(for: goal, at: now) }
      }
    }
    return evicted.sorted()
  }

  @Test("Kept orders evict what an exact LRU does, with few walks", arguments: 0..<ShortForm.choose(1, otherwise: 10))
  func exact(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    var caches = try ["a", "b"].map { Cache(rules: CacheRules(policy: try CachePolicy(flag: "\($0):size=free=10%"))) }
    var now: Int64 = 10_000
    for number in Int64(0)..<2_500 {
      let place = Int.random(in: 0...9, using: &random) == 0 ? 1 : 0
      caches[place].add(Bytes("k\(number)"), usedAt: 2 * number, at: now)
    }
    for round in 0..<60 {
      for step in 0..<60 {
        now += 2
        let place = Int.random(in: 0...1, using: &random)
        let old = Bytes("k\(Int.random(in: 0..<2_500, using: &random))")
        switch Int.random(in: 0...9, using: &random) {
        case 0:
          caches[place].add(Bytes("listed\(round)-\(step)"), usedAt: .random(in: 0..<now, using: &random), at: now)
        case 1...3: if caches[place].uses[old] != nil { caches[place].uses[old] = now }
        default: caches[place].add(Bytes("new\(round)-\(step)"), usedAt: now, at: now)
        }
      }
      let count = Int64.random(in: 1...80, using: &random)
      let wanted = Array(caches.flatMap(\.uses.values).sorted().prefix(Int(count)))
      #expect(try evict(count, from: &caches, at: now) == wanted)
    }
    #expect(caches.allSatisfy { $0.walkCount <= 5 })
  }

  @Test("A kept blob pauses twice as long each time, and briefly below the hard mark of a disk")
  func pauses() {
    var news = LimitNews()
    var record = Cache.record(usedAt: 0, registeredAt: 0)
    func cancel(at now: Int64, registeredAt registered: Int64 = 0) {
      var before = record
      before.state = .evicting(sequence: 1, reason: .size)
      record.generation += 1
      record.registeredAtMilliseconds = registered
      // A sidecar hears of its own change from its watch too.
      for _ in 0..<2 { news.note("k", before: before, after: record, at: now) }
    }
    for pause in [8_000, 16_000, 32_000, 64_000, 128_000, 256_000, 300_000] as [Int64] {
      cancel(at: 0)
      #expect(news.kept.isPaused("k", at: pause - 1) && !news.kept.isPaused("k", at: pause))
    }
    news.kept.isUrgent = true
    #expect(!news.kept.isPaused("k", at: 20_000))
    #expect(news.kept.amount(at: 400_000) == EntryAmount(entries: 1, bytes: 10))
    news.kept.noteAsked(["k"], at: 400_000)
    #expect(news.kept.amount(at: 410_000) == EntryAmount(), "the server has deleted it")
    cancel(at: 500_000, registeredAt: 500_000)
    #expect(!news.kept.isPaused("k", at: 500_000), "an upload is another blob")
  }
}
