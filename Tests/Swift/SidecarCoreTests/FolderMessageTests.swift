import DeliveryCore
import InsightCore
import Primitives
import References
import SidecarCore
import Testing

/// What a janitor and the sidecar tell each other about a folder, and what follows from it.
@Suite struct FolderMessageTests {
  private static var census: JanitorCensus {
    var census = JanitorCensus(root: "/srv/\"c\"")
    (census.comparedAtMilliseconds, census.entries, census.bytes, census.known) = (5_000, 350, 3_500_000, 1)
    return census
  }

  private static let requests: [JanitorRequest] = [
    .entries(after: Bytes()), .entries(after: [0xff, 0]), .living(["a", [0xfe]]), .census(census),
    .report(JanitorNews.Kind.allCases.map { JanitorNews("k", $0, sizeBytes: 7, idleMilliseconds: 9) }),
    .deletedForSpace(["a", [0xfe]], place: "/srv/c on a", limit: nil),
    .deletedForSpace(["a"], place: "/srv/c on a", limit: .freeInodes), .standings(["a", [0xfe]]), .standings([]),
    .unreadActions(["a", [0xfe]]), .standings(["a"], withReferrers: false), .storedReferences(["a", [0xfe]]),
    .references([
      .part(ActionPart(key: "t", sizeBytes: 7, refs: ["f"])), .action("a", refs: ["t", [0xfe]], isUse: true),
      .plain("p"), .useless("u", reason: "its output is gone"),
    ]),
  ]

  private func answer() throws -> JanitorAnswer {
    var answer = JanitorAnswer(try CachePolicy(flag: "c:ttl=1d,size=1GB;free-inodes=5%,share=1/2"), isReported: true)
    answer.next = "k"
    answer.entries = [.init("k", isLive: true, sizeBytes: 5, usedUntilMilliseconds: 9, isDue: true)]
    return answer
  }

  private func answerWithStandings() throws -> JanitorAnswer {
    var answer = try answer()
    var standings = Standings(.store, keys: ["a", "b"])
    standings.hasReferences = true
    standings.entries[1].isPinned = true
    standings.entries[1].storedUse = 7
    standings.entries[1].referrers = ["c", [0xff]]
    answer.standings = standings
    return answer
  }

  @Test("Requests and answers about a folder are read as they were written")
  func coding() throws {
    for request in Self.requests { #expect(try JanitorRequest(decoding: request.encoded()) == request) }
    #expect(try JanitorAnswer(decoding: answer().encoded()) == answer())
    #expect(try JanitorAnswer(decoding: answerWithStandings().encoded()) == answerWithStandings())
    var withReferences = try answer()
    withReferences.references = [ActionPart(key: "a", refs: ["b", [0xff]]), ActionPart(key: "c", refs: [])]
    #expect(try JanitorAnswer(decoding: withReferences.encoded()) == withReferences)
    #expect(throws: DecodingFailure.unknownVersion(2)) { try JanitorRequest(decoding: [2, 0, 0]) }
    for keys in [[Bytes()], [Bytes](repeating: "k", count: JanitorRequest.maxKeys + 1)] {
      #expect(throws: DecodingFailure.self) { try JanitorRequest(decoding: JanitorRequest.living(keys).encoded()) }
    }
  }

  @Test("Damaged messages about a folder are refused, or are valid")
  func damage() throws {
    var generator = SeededGenerator(seed: 1)
    let messages = Self.requests.map { $0.encoded() } + [try answer().encoded(), try answerWithStandings().encoded()]
    for _ in 0..<5_000 {
      var bytes = try #require(messages.randomElement(using: &generator))
      bytes[.random(in: bytes.indices, using: &generator)] = .random(in: 0...255, using: &generator)
      bytes.removeLast(.random(in: 0...1, using: &generator))
      _ = try? JanitorAnswer(decoding: bytes)
      guard case .report(let news)? = try? JanitorRequest(decoding: bytes) else { continue }
      #expect(news.allSatisfy { !$0.key.isEmpty && $0.sizeBytes >= 0 && $0.idleMilliseconds >= 0 })
    }
  }

  private func findings(_ topic: Finding.Topic, _ change: (inout JanitorCensus) -> Void = { _ in }) -> [Finding] {
    var checkup = Checkup(
      wallMilliseconds: 65_000, runningMilliseconds: 0, clockShiftMilliseconds: 0, events: "",
      store: Checkup.Store(answerMilliseconds: 0, problem: nil))
    checkup.caches = [Checkup.Cache(name: "c", ttlMilliseconds: 1_000)]
    checkup.caches[0].folders = [Self.census]
    change(&checkup.caches[0].folders[0])
    return Diagnosis(checkup).findings.filter { $0.topic == topic }
  }

  @Test("Unknown files are a fault unless they are few, or are adopted")
  func doctor() {
    let unknown = findings(.folder)
    #expect(unknown.map(\.text) == ["/srv/\"c\": 350 files (3.3 MiB), 1 known at the last rescan, 1m ago"])
    #expect(unknown.map(\.mark) == [.fault] && unknown[0].remedy?.contains("--adopt-every") == true)
    #expect(findings(.folder) { $0.known = 340 }.map(\.mark) == [.note])
    #expect(findings(.folder) { $0.known = 350 }.map(\.mark) == [.well])
    #expect(findings(.folder) { $0.adopts = true }.map(\.mark) == [.well])
    #expect(findings(.sweeps) { $0.keptByTimes = 300 }.first?.remedy?.contains("ignore-times") == true)
    #expect(findings(.janitor) { $0.isDryRun = true }.map(\.mark) == [.note])
  }

  @Test("A shortage of inodes evicts as many entries as free them, whatever their sizes")
  func inodes() throws {
    let policy = try CachePolicy(flag: "c:size=free-inodes=8%")
    var report = JanitorReport(cache: "c", root: "/c", layout: "{key}")
    report.fits = true
    report.disk = JanitorReport.Disk(id: "1", freeBytes: 1 << 40, totalBytes: 1 << 40, trashBytes: 0)
    report.disk?.inodes = JanitorReport.Inodes(free: 50, total: 1_000, trash: 10, perEntry: 10)
    var book = DiskBook()
    book.take(report, from: "janitor", workedThrough: 0, at: 0)
    let shortages = book.shortages(["c": try #require(policy.freeInodes)], of: .inodes, at: 0)
    #expect(shortages.map(\.neededBytes) == [["c": 3]], "from 60 to an eighth above the floor of 80")
    var selection = SpaceSelection(try #require(shortages.first), rules: ["c": CacheRules(policy: policy)])
    for number in Int64(0)..<10 {
      let record = EntryRecord(sizeBytes: number % 2 * 1_000_000, registeredAtMilliseconds: 0, ttlMilliseconds: 1_000)
      selection.add(
        AgedEntry(
          key: Bytes("k\(number)"), record: record, remainingMilliseconds: 1, idleMilliseconds: 600_000 + number),
        of: "c"
      )
    }
    #expect(selection.plan().victims.map(\.key) == ["k9", "k8", "k7"])
  }

  @Test("A size alone is the high mark")
  func plainSize() throws {
    #expect(try CachePolicy(flag: "c:size=100GB").size == CachePolicy(flag: "c:size=high=100GB").size)
    #expect(throws: CachePolicyError.self) { try CachePolicy(flag: "c:size=free-inodes=1000") }
  }
}
