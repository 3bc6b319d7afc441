import Primitives
import ShortForm
import SidecarCore
import TestSupport
import Testing

/// Tests forecasts, size marks and rates: the pure rules for what is evicted, and when.
@Suite struct ForecastTests {
  private func entry(_ key: Bytes, _ remaining: Int64, size: Int64 = 1, refs: [Bytes] = [], age: Int64 = 1_000_000)
    -> AgedEntry
  {
    AgedEntry(
      key: key,
      record: EntryRecord(
        sizeBytes: size, refs: refs, registeredAtMilliseconds: 1_000_000 - age, ttlMilliseconds: 10_000),
      remainingMilliseconds: remaining, idleMilliseconds: age - remaining)
  }

  private func rules(_ flag: String) throws -> CacheRules { CacheRules(policy: try CachePolicy(flag: flag)) }

  @Test("A dry run spares pinned entries and those that remaining ones refer to")
  func dryRun() throws {
    var rules = try rules("c:ttl=10s")
    rules.pins.insert(.prefix("p/"))
    var run = DryRun(withinMilliseconds: 5_000, rules: rules)
    for entry in [
      entry("goes", 4_000), entry("stays", 6_000, refs: ["held"]), entry("held", 1_000, refs: ["deeper"]),
      entry("deeper", 1_000), entry("p/1", 10), entry("first", 100, refs: ["goes"]),
    ] {
      run.add(entry)
    }
    #expect(run.liveEntries == 6)
    #expect(run.victims().map(\.key) == ["first", "goes"])
  }

  @Test("A forecast counts every entry once")
  func horizon() throws {
    var horizon = Horizon(policy: try CachePolicy(flag: "c:ttl=8s,window=2s,jitter=0"), bins: 5)
    for remaining in stride(from: Int64(0), to: 12_000, by: 1_000) {
      horizon.add(entry("k", remaining), isPinned: false)
    }
    horizon.add(entry("p", 1), isPinned: true)
    #expect(horizon.binMilliseconds == 2_000)
    #expect(horizon.bins.map(\.entries) == [2, 2, 2, 2, 2])
    #expect((horizon.beyond.entries, horizon.pinned.entries) == (2, 1))
  }

  /// Wrong sizes from a client do not crash the process.
  @Test("Impossible sizes do not crash a forecast")
  func hugeSizes() throws {
    let rules = try rules("c:ttl=10s,size=high=100")
    var run = DryRun(withinMilliseconds: 5_000, rules: rules)
    var horizon = Horizon(policy: rules.policy, bins: 2)
    var selection = SpaceSelection(
      expectedBytes: .min, marks: rules.policy.size!, rules: rules)
    for key in ["a", "b", "c"] as [Bytes] {
      let huge = entry(key, 1_000, size: .max)
      run.add(huge)
      horizon.add(huge, isPinned: false)
      selection.add(huge)
    }
    _ = selection.plan()
    #expect(run.victims().count == 3 && horizon.bins[0].entries == 3)
  }

  private func plan(_ flag: String, _ entries: [AgedEntry], pins: [Pin] = []) throws -> SpaceSelection.Plan {
    var rules = try rules(flag)
    for pin in pins { rules.pins.insert(pin) }
    let bytes = entries.reduce(0) { $0 + $1.record.sizeBytes }
    var selection = SpaceSelection(
      expectedBytes: bytes, marks: rules.policy.size!, rules: rules)
    for entry in entries { selection.add(entry) }
    #expect(selection.liveBytes == bytes)
    return selection.plan()
  }

  @Test("The deadline, which has the jitter in it, does not decide which entries go for size")
  func idleOrder() throws {
    let entries = [entry("due", 1, size: 10, age: 5_000), entry("idle", 900, size: 10, age: 9_000)]
    #expect(try plan("c:size=high=15;low=10", entries).victims.map(\.key) == ["idle"])
  }

  @Test("An entry that is larger than the limit goes alone, although it is the newest")
  func oversized() throws {
    let entries = [entry("old", 1, size: 40), entry("older", 0, size: 40), entry("huge", 9_000, size: 500)]
    #expect(try plan("c:size=high=100;low=50", entries).victims.map(\.key) == ["huge"])
  }

  @Test("Nothing is evicted below the high mark")
  func highMark() throws {
    let entries = (0..<10).map { entry(Bytes("k\($0)"), Int64($0), size: 10) }
    #expect(try plan("c:size=high=100;low=50", entries).victims.isEmpty)
  }

  @Test("The least recently used are evicted until the low mark is reached")
  func lowMark() throws {
    let entries = (0..<11).map { entry(Bytes("k\($0)"), Int64(100 - $0), size: 10) }
    let plan = try plan("c:size=high=100;low=50", entries)
    #expect(plan.victims.map(\.remainingMilliseconds) == [90, 91, 92, 93, 94, 95])
    #expect(!plan.isAlarming)
  }

  @Test("Young entries are evicted only above the hard mark, with an alarm")
  func hardMark() throws {
    let flag = "c:size=high=100;low=50;hard=120;min-age=10s"
    let old = (0..<2).map { entry(Bytes("old\($0)"), 500, size: 10) }
    let few = (0..<9).map { entry(Bytes("young\($0)"), Int64($0), size: 10, age: 1_000) }
    let calm = try plan(flag, old + few)
    #expect(calm.victims.map(\.key) == ["old0", "old1"] && !calm.isAlarming)
    let many = (0..<14).map { entry(Bytes("young\($0)"), Int64($0), size: 10, age: 1_000) }
    let alarming = try plan(flag, old + many)
    #expect(alarming.victims.map(\.key) == ["old0", "old1", "young0", "young1"] && alarming.isAlarming)
  }

  @Test("Size limits spare pinned entries")
  func pins() throws {
    let entries = (0..<4).map { entry(Bytes("k\($0)"), Int64($0), size: 50) }
    #expect(try plan("c:size=high=100;low=50", entries, pins: [.key("k0")]).victims.map(\.key) == ["k1", "k2", "k3"])
  }

  /// The selection is the same as that of sorting all entries, whatever their order, and needs little more memory than
  /// its result.
  @Test("The selection by size equals that of a full sort", .long, arguments: 0..<ShortForm.choose(5, otherwise: 50))
  func selection(seed: Int) throws {
    var random = SeededGenerator(seed: UInt64(seed))
    let entries = (0..<5_000).map {
      entry(Bytes("k\($0)"), .random(in: 0...10_000, using: &random), size: .random(in: 1...100, using: &random))
    }
    let bytes = entries.reduce(0) { $0 + $1.record.sizeBytes }
    let plan = try plan("c:size=high=\(bytes - 1);low=\(bytes / 2)", entries)
    var left = bytes
    var wanted: [Bytes] = []
    for entry in entries.sorted(by: { ($0.remainingMilliseconds, $0.key) < ($1.remainingMilliseconds, $1.key) })
    where left > bytes / 2 {
      wanted.append(entry.key)
      left -= entry.record.sizeBytes
    }
    #expect(firstDifference(plan.victims.map(\.key), wanted) == nil)
  }

  @Test("The emit rate is respected, and no entry is queued twice", arguments: [1, 10, 39, 333, 20_000] as [Int64])
  func rate(rate: Int64) {
    let names = (0..<5 * rate).map { EndedEntry(EntryName(cache: "c", key: Bytes("k\($0)")), at: 0) }
    var queue = EmissionQueue(rate: rate, now: 0)
    queue.offer(names)
    queue.offer(names)
    #expect(queue.count == names.count)
    let first = queue.take(rate: rate, limit: .max, now: 0)
    #expect(first.count == rate, "a second's worth at once")
    var taken: Int64 = 0
    for now in stride(from: Int64(50), through: 3_000, by: 50) {
      taken += Int64(queue.take(rate: rate, limit: .max, now: now).count)
    }
    #expect((3 * rate * 97 / 100 - 1...3 * rate).contains(taken), "\(taken)")
  }

  /// This also holds while some entries have already been taken, as after a pause.
  @Test("Without a rate, no event waits")
  func liftedRate() {
    var queue = EmissionQueue(rate: 10, now: 0)
    queue.offer((0..<100).lazy.map { EndedEntry(EntryName(cache: "c", key: Bytes("k\($0)")), at: 0) })
    let some = queue.take(rate: 10, limit: 3, now: 0)
    let rest = queue.take(rate: nil, limit: 1_000, now: 10_000)
    #expect([some.count, rest.count] == [3, 97])
    let none = queue.take(rate: nil, limit: 1_000, now: 10_050)
    #expect(none.isEmpty)
  }

  @Test("An overflow is reported once the queue is empty")
  func overflow() {
    var queue = EmissionQueue(rate: 1_000_000, now: 0)
    queue.offer(
      (0...EmissionQueue.maxWaiting).lazy.map { EndedEntry(EntryName(cache: "c", key: Bytes("k\($0)")), at: 0) })
    #expect(queue.count == EmissionQueue.maxWaiting)
    let early = queue.takeOverflow()
    let taken = queue.take(rate: 1_000_000, limit: .max, now: 0)
    let onceEmpty = queue.takeOverflow()
    let again = queue.takeOverflow()
    #expect(taken.count == EmissionQueue.maxWaiting)
    #expect([early, onceEmpty, again] == [false, true, false])
  }
}
