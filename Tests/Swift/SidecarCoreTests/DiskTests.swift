import DeliveryCore
import Primitives
import SidecarCore
import Testing
import TextFormats

/// Tests whether an absent file counts as deleted or as looked for in the wrong place, with one test for each case.
@Suite struct RootEvidenceTests {
  private func absent(registered: Int64 = 1_000, isDeletedByCache: Bool = false) -> EvictEvent {
    var event = EvictEvent(
      sequence: 1, entry: EntryName(cache: "c", key: "k"), generation: 1, reason: .expired, sizeBytes: 5,
      idleMilliseconds: 0, registeredAtMilliseconds: registered, lastUseMilliseconds: registered, attempt: 1)
    event.isDeletedByCache = isDeletedByCache
    return event
  }

  @Test("The directory is unconfirmed until a file is found")
  func unknown() {
    #expect(RootEvidence().verdict(onAbsent: absent(), at: 0) == .undecided)
  }

  @Test("A few absent files among many are normal")
  func fewAbsent() {
    var evidence = RootEvidence()
    evidence.foundFile(at: 100)
    for now in Int64(100)..<200 { #expect(evidence.verdict(onAbsent: absent(), at: now) == .deleted) }
  }

  @Test("A file that was found long ago proves nothing")
  func oldFind() {
    var evidence = RootEvidence()
    evidence.foundFile(at: 100)
    #expect(evidence.verdict(onAbsent: absent(), at: 100 + RootEvidence.validMilliseconds - 1) == .deleted)
    #expect(evidence.verdict(onAbsent: absent(), at: 100 + RootEvidence.validMilliseconds) == .undecided)
  }

  @Test("A wrong directory is reported once, and nothing is lost")
  func wrongRoot() {
    var evidence = RootEvidence()
    let first = evidence.foundNothing(ofLiving: 16, evictionsWait: false)
    let again = evidence.foundNothing(ofLiving: 16, evictionsWait: true)
    #expect([first, again] == [true, false])
    #expect(evidence.verdict(onAbsent: absent(), at: 0) == .undecided)
    let wasInDoubt = evidence.foundFile(at: 5)
    let isInDoubt = evidence.foundFile(at: 6)
    #expect([wasInDoubt, isInDoubt] == [true, false])
    #expect(evidence.verdict(onAbsent: absent(), at: 6) == .deleted, "it goes on by itself")
  }

  @Test("A few missing files are reported only when an eviction waits")
  func earlySilence() {
    var evidence = RootEvidence()
    let early = evidence.foundNothing(ofLiving: 3, evictionsWait: false)
    #expect(!early && evidence.state == .unknown)
    let late = evidence.foundNothing(ofLiving: 0, evictionsWait: true)
    #expect(late && evidence.state == .misses)
  }

  @Test("With --emptied, all files may be absent")
  func emptied() {
    var evidence = RootEvidence(emptiedAtMilliseconds: 5_000)
    _ = evidence.foundNothing(ofLiving: 16, evictionsWait: true)
    #expect(evidence.verdict(onAbsent: absent(registered: 5_000), at: 0) == .deleted)
    #expect(evidence.verdict(onAbsent: absent(registered: 5_001), at: 0) == .undecided, "registered since")
  }

  @Test("Files that the log has reported as deleted may be absent")
  func reportedDeletions() {
    var evidence = RootEvidence()
    _ = evidence.foundNothing(ofLiving: 16, evictionsWait: true)
    #expect(evidence.verdict(onAbsent: absent(isDeletedByCache: true), at: 0) == .deleted)
  }
}

@Suite struct FreeSpaceTests {
  private func floor(_ flag: String) throws -> FreeSpaceFloor? { try CachePolicy(flag: "c:size=\(flag)").freeSpace }

  @Test("The minimum free space is a percentage or a number of bytes")
  func minimum() throws {
    #expect(try floor("free=15%") == FreeSpaceFloor(.percent(15)))
    #expect(try floor("free=50GiB;min-age=6h") == FreeSpaceFloor(.bytes(50 << 30), minAgeMilliseconds: 21_600_000))
    #expect(try floor("high=80GiB") == nil)
    #expect(FreeSpaceFloor(.percent(15)).bytes(ofDisk: 1_010) == 151)
    #expect(FreeSpaceFloor(.bytes(50)).bytes(ofDisk: 20) == 20)
    #expect(FreeSpaceFloor(.percent(99)).bytes(ofDisk: .max) > 0)
    for wrong in ["free=0%", "free=100%", "free=much", "free=0", "free=", "low=1GiB;free=5%"] {
      #expect(throws: CachePolicyError.self, "\(wrong)") { try floor(wrong) }
    }
  }

  @Test(
    "The minimum free space keeps its value as text and as JSON",
    arguments: ["free=15%", "high=80GiB;low=70GiB;hard=90GiB;free=50GiB;min-age=6h"])
  func roundTrip(size: String) throws {
    let policy = try CachePolicy(flag: "c:size=\(size)")
    var writer = JSONWriter()
    writer.object { policy.encode(into: &$0) }
    let settings = try CachePolicy.settings(of: try JSONValue(parsing: writer.bytes), cache: "c")
    let fromJSON = try CachePolicy(name: "c").overlaid(by: settings)
    for again in [fromJSON, try CachePolicy(name: "c", settings: policy.settings)] {
      #expect(again.freeSpace == policy.freeSpace && again.size == policy.size)
    }
  }

  // MARK: The disks

  private func report(
    _ cache: String = "c", free: Int64, trash: Int64 = 0, disk: String = "d", fits: Bool? = true
  ) -> JanitorReport {
    var report = JanitorReport(cache: cache, root: "/cache", layout: "{key}")
    report.fits = fits
    report.disk = JanitorReport.Disk(id: disk, freeBytes: free, totalBytes: 1_000, trashBytes: trash)
    return report
  }

  private let floors = ["c": FreeSpaceFloor(.percent(16))]

  @Test("Nothing is evicted when the free space and the trash suffice")
  func enoughSpace() {
    var book = DiskBook()
    book.take(report(free: 160), from: "j", workedThrough: 9, at: 0)
    #expect(book.shortages(floors, at: 0) == [])
    book.take(report(free: 100, trash: 60), from: "j", workedThrough: 9, at: 1)
    #expect(book.shortages(floors, at: 1) == [], "what is deleted and not yet unlinked is on its way")
  }

  @Test("Nothing more is evicted until the disk has been measured again")
  func measuredAgain() throws {
    var book = DiskBook()
    book.take(report(free: 100), from: "j", workedThrough: 9, at: 0)
    let shortages = book.shortages(floors, at: 0)
    let first = try #require(shortages.first)
    #expect(first == shortage(["c": 80], slack: ["c": 20], mostUnsized: 8), "an eighth beyond the floor")
    book.note(["c": EntryAmount(entries: 1, bytes: 80)], for: first, through: 20)
    #expect(book.shortages(floors, at: 1) == [])
    book.take(report(free: 100), from: "j", workedThrough: 19, at: 2)
    #expect(book.shortages(floors, at: 2) == [], "one is still to be deleted")
    book.take(report(free: 100, trash: 30), from: "j", workedThrough: 20, at: 3)
    #expect(book.shortages(floors, at: 3) == [shortage(["c": 50], slack: ["c": 20], mostUnsized: 16)])
  }

  @Test("Measurements of a disconnected or silent janitor do not count")
  func silentJanitor() {
    var book = DiskBook()
    book.take(report(free: 1), from: "j", workedThrough: 0, at: 0)
    #expect(book.isMeasured("c", at: 0) && !book.isMeasured("other", at: 0))
    #expect(book.shortages(floors, at: DiskBook.freshMilliseconds) == [])
    #expect(!book.isMeasured("c", at: DiskBook.freshMilliseconds))
    book.take(report(free: 1, fits: false), from: "j", workedThrough: 0, at: 0)
    #expect(book.shortages(floors, at: 1) == [], "where no file of the cache is found, evictions free nothing")
    book.forget("j")
    #expect(book.measurements(of: "c").isEmpty)
  }

  @Test("Two caches on one disk share its free space")
  func sharedDisk() {
    var book = DiskBook()
    book.take(report("a", free: 100, trash: 10), from: "ja", workedThrough: 0, at: 0)
    book.take(report("b", free: 100, trash: 10), from: "jb", workedThrough: 0, at: 0)
    book.take(report("c", free: 100, disk: "other"), from: "jc", workedThrough: 0, at: 0)
    let floors = ["a": FreeSpaceFloor(.percent(16)), "b": FreeSpaceFloor(.bytes(128))]
    #expect(
      book.shortages(floors, at: 0) == [shortage(["a": 60, "b": 24], slack: ["a": 20, "b": 16], mostUnsized: 8)])
  }

  private func shortage(_ needed: [String: Int64], slack: [String: Int64], mostUnsized: Int) -> DiskShortage {
    var shortage = DiskShortage(disk: "d", neededBytes: needed, mostUnsized: mostUnsized)
    shortage.slackBytes = slack
    shortage.hardMarkBytes = needed.mapValues { _ in 0 }
    return shortage
  }

  // MARK: The selection

  private func entry(_ key: Bytes, _ remaining: Int64, size: Int64, age: Int64 = 1_000_000) -> AgedEntry {
    AgedEntry(
      key: key,
      record: EntryRecord(sizeBytes: size, registeredAtMilliseconds: 1_000_000 - age, ttlMilliseconds: 10_000),
      remainingMilliseconds: remaining, idleMilliseconds: age - remaining)
  }

  private func plan(
    _ needed: [String: Int64], _ entries: [(String, AgedEntry)], minAge: String = "0s", mostUnsized: Int = 8,
    slack: [String: Int64] = [:], ofHardMark: [String: Int64] = [:]
  ) throws -> SpaceSelection.Plan {
    var rules: [String: CacheRules] = [:]
    for cache in needed.keys {
      rules[cache] = CacheRules(
        policy: try CachePolicy(flag: "\(cache):ttl=10s,rules=kept/;pin,size=free=10%;min-age=\(minAge)"))
    }
    var shortage = shortage(needed, slack: slack, mostUnsized: mostUnsized)
    shortage.hardMarkBytes = ofHardMark
    var selection = SpaceSelection(shortage, rules: rules)
    for (cache, entry) in entries { selection.add(entry, of: cache) }
    return selection.plan()
  }

  @Test("The least recently used of all caches are evicted first")
  func earliest() throws {
    var entries: [(String, AgedEntry)] = [("a", entry("kept/1", 0, size: 1_000))]
    for place in (0..<10).reversed() {
      entries.append(("a", entry(Bytes("a\(place)"), Int64(2 * place), size: 10)))
      entries.append(("b", entry(Bytes("b\(place)"), Int64(2 * place + 1), size: 10)))
    }
    let plan = try plan(["a": 60, "b": 25], entries)
    #expect(plan.victims.map(\.key) == ["a0", "b0", "a1", "a2", "a3", "a4"], "b needs three tenths of it only")
    #expect(!plan.isTooLittle)
  }

  @Test("Young entries are evicted when the old ones do not suffice")
  func youngEntries() throws {
    let young = (0..<3).map { ("c", entry(Bytes("young\($0)"), Int64($0), size: 10, age: 1_000)) }
    let plan = try plan(["c": 15], [("c", entry("old", 500, size: 10))] + young, minAge: "10s", ofHardMark: ["c": 15])
    #expect(plan.victims.map(\.key) == ["old", "young0"])
    #expect(!plan.isTooLittle)
    #expect(try self.plan(["c": 100], young).isTooLittle)
  }

  @Test(
    "What was used in the last minutes goes only for the hard mark, and as far as that needs",
    arguments: [(0, ["old"]), (10, ["old"]), (11, ["old", "recent"]), (99, ["old", "recent", "newest"])]
      as [(Int64, [Bytes])])
  func hardMark(missing: Int64, victims: [Bytes]) throws {
    let ages: [(Bytes, Int64)] = [("old", 601_000), ("recent", 599_000), ("newest", 1_000)]
    let entries = ages.map { ("c", entry($0, 0, size: 10, age: $1)) }
    #expect(try plan(["c": 25 + missing], entries, ofHardMark: ["c": missing]).victims.map(\.key) == victims)
  }

  @Test("A minimum is out of reach only if all entries are too little for it, without the slack")
  func outOfReach() throws {
    let entries = [("c", entry("recent", 0, size: 30, age: 1_000))]
    #expect(try !plan(["c": 50], entries, slack: ["c": 20]).isTooLittle)
    #expect(try plan(["c": 51], entries, slack: ["c": 20]).isTooLittle)
  }

  @Test("A disk that will be full within seconds is looked at more often, until it has been calm for as long")
  func fillRate() {
    var rate = FillRate()
    for (seconds, free, isHurried) in [
      (0, 200, false), (1, 190, false), (2, 140, true), (9, 140, true), (11, 139, false),
    ] {
      rate.measured(freeBytes: Int64(free) << 20, at: Int64(seconds) * 1_000)
      #expect(rate.isHurried(at: Int64(seconds) * 1_000) == isHurried, "\(seconds)")
    }
  }

  @Test("Entries without a size are evicted a few at a time")
  func unknownSizes() throws {
    let entries = (0..<100).map { ("c", entry(Bytes("k\($0 + 100)"), Int64($0), size: 0)) }
    let plan = try plan(["c": 1 << 30], entries)
    #expect(plan.victims.count == 8 && plan.victims[0].key == "k100")
    #expect(!plan.isTooLittle, "nobody knows")
  }
}
