import DeliveryCore
import Primitives
import SidecarCore
import Testing
import TextFormats

/// How the keys of a cache are divided among nodes.
@Suite struct KeyShareTests {
  /// The stored entries of every node depend on these values.
  @Test(
    "The share of a key never changes",
    arguments: [
      ("a", 3_251_651_376, 1, 77), ("ab/cd", 767_330_007, 8, 8), ("123456789", 3_808_858_755, 4, 56),
      ("cas/" + String(repeating: "ab", count: 32), 2_480_542_783, 8, 84), ("ünï/ x", 376_414_963, 4, 64),
    ] as [(String, UInt32, UInt32, UInt32)])
  func hash(key: String, hash: UInt32, ofEight: UInt32, ofHundred: UInt32) {
    #expect(KeyShare.hash(Bytes(key)) == hash)
    #expect(KeyShare(of: Bytes(key), among: 8).number == ofEight)
    #expect(KeyShare(of: Bytes(key), among: 100).number == ofHundred)
  }

  @Test("A share consists of two shares of twice the number")
  func halves() throws {
    let whole = try #require(KeyShare(text: "2/4"))
    let halves = try ["2/8", "6/8"].map { try #require(KeyShare(text: $0)) }
    for number in 0..<4_000 {
      let key = Bytes("obj-\(number)")
      #expect(whole.owns(key) == halves.contains { $0.owns(key) })
      #expect(KeyShare(of: key, among: 4).owns(key))
    }
  }

  @Test("Shares are even, also for numbered keys", arguments: [2, 3, 4, 8, 16] as [UInt32])
  func evenness(count: UInt32) {
    let total = 40_000
    for prefix in ["", "obj-0", "cas/f00d"] {
      var sizes = [Int](repeating: 0, count: Int(count))
      for number in 0..<total { sizes[Int(KeyShare(of: Bytes("\(prefix)\(number)"), among: count).number) - 1] += 1 }
      let mean = total / Int(count)
      #expect(sizes.allSatisfy { abs($0 - mean) < mean / 20 }, "\(prefix): \(sizes)")
    }
  }

  @Test(
    "Only a number up to the count is a share",
    arguments: ["", "1", "0/4", "5/4", "1/0", "-1/4", "1/4/8", "a/b", "1/1025"])
  func malformed(text: String) {
    #expect(KeyShare(text: text) == nil)
    #expect(throws: CachePolicyError.self) { try CachePolicy(flag: "c:share=\(text)") }
  }

  @Test("A gap between shares is found")
  func gaps() throws {
    func gap(_ texts: String...) throws -> String? {
      KeyShare.gap(in: try texts.map { try #require(KeyShare(text: $0)) })?.text
    }
    #expect(try gap("1/1") == nil)
    #expect(try gap("1/2", "2/2") == nil)
    #expect(try gap("1/4", "2/4", "4/4") == "3/4")
    #expect(try gap("1/2", "2/4") == "4/4")
    #expect(try gap("1/2", "2/4", "4/8", "8/8") == nil, "shares may be of different size")
    #expect(try gap("1/2", "1/3") != nil)
    #expect(KeyShare.gap(in: [])?.text == "1/1")
  }

  @Test("Each share keeps its part of the limits")
  func limits() throws {
    let policy = try CachePolicy(flag: "c:share=2/8,size=high=80GiB;low=72GiB;hard=88GiB;min-age=6h,emit-rate=100")
    let marks = try #require(policy.ownSize)
    #expect((marks.highBytes, marks.lowBytes, marks.hardBytes) == (10 << 30, 9 << 30, 11 << 30))
    #expect(marks.minAgeMilliseconds == policy.size?.minAgeMilliseconds)
    #expect(policy.ownEmitRate == 13)
    #expect(try CachePolicy(flag: "c:share=2/8,emit-rate=1").ownEmitRate == 1, "never none")
    let whole = try CachePolicy(flag: "c:size=high=80GiB,emit-rate=100")
    #expect((whole.ownSize, whole.ownEmitRate) == (whole.size, 100))
  }

  @Test("A share keeps its value as text and as JSON, and belongs to the configuration")
  func coding() throws {
    let policy = try CachePolicy(flag: "c:ttl=7d,share=2/8")
    #expect(try CachePolicy(name: "c", settings: policy.settings).share?.text == "2/8")
    var writer = JSONWriter()
    writer.object { policy.encode(into: &$0) }
    let settings = try CachePolicy.settings(of: try JSONValue(parsing: writer.bytes), cache: "c")
    #expect(settings["share"] == "2/8")
    #expect(try policy.overrides(in: settings)["share"] == nil, "what a GET shows can be put again")
    #expect(throws: CachePolicyError.self) { try policy.overrides(in: ["share": "3/8"]) }
    #expect(throws: CachePolicyError.self) { try CachePolicy(flag: "c").overrides(in: ["share": "3/8"]) }
  }

  @Test("A divided cache has no references")
  func references() throws {
    #expect(throws: CachePolicyError.self) { try CachePolicy(flag: "c:refs=keep,share=2/8") }
    let policy = try CachePolicy(flag: "c:share=2/8")
    #expect(throws: CachePolicyError.self) { try policy.overrides(in: ["refs": "keep"]) }
    // The override dates from the time before the division. The others still count.
    #expect(try policy.overlaid(by: ["refs": "keep", "ttl": "30d"]).ttlMilliseconds == 30 * 86_400_000)
  }

  @Test("Lines for other shares are heard and otherwise left alone")
  func lines() throws {
    let share = try #require(KeyShare(text: "8/8"))
    let mapping = HookMapping(cache: "c", share: share)
    var tally = LineTally()
    for key in ["ab/cd", "a"] {
      let line = Array("GET 200 5 /\(key)".utf8)[...]
      tally.count(mapping.meaning(of: line), of: line)
    }
    #expect((tally.reports, tally.elsewhere, tally.heard, tally.total) == (1, 1, 2, 2))
    #expect(tally.latestKey == "a")
    var ear = HookEar(prefix: "/")
    var others = LineTally()
    for _ in 0..<10 { others.count(.elsewhere(key: "a"), of: []) }
    ear.note(others, at: 5)
    #expect(ear.hasHeard && ear.heardAtMilliseconds == 5 && ear.fault(at: 6) == nil)
  }

  @Test("By syslog, the prefix finds the cache of a line for another share")
  func routing() throws {
    let share = try #require(KeyShare(text: "1/8"))
    let router = HookRouter([
      HookMapping(cache: "one", strippedPrefixes: ["/one/"], share: share),
      HookMapping(cache: "two", strippedPrefixes: ["/two/"]),
    ])
    var harvest = SyslogHarvest()
    for key in ["ab/cd", "a"] { harvest.take(Array("GET 200 5 /one/\(key)".utf8)[...], router) }
    #expect(harvest.reports.map(\.key) == ["a"])
    #expect(harvest.tallies["one"]?.elsewhere == 1)
  }

  @Test("The shares of a disk free together what is missing")
  func disk() throws {
    let share = try #require(KeyShare(text: "1/4"))
    let floor = try #require(try CachePolicy(flag: "c:size=free=40%").freeSpace)
    func needed(trash: Int64, _ shares: [String: KeyShare]) -> Int64? {
      var report = JanitorReport(cache: "c", root: "/c", layout: "{key}")
      report.fits = true
      report.disk = JanitorReport.Disk(id: "1", freeBytes: 200, totalBytes: 1_000, trashBytes: trash)
      var book = DiskBook()
      book.take(report, from: "janitor", workedThrough: 0, at: 0)
      return book.shortages(["c": floor], shares: shares, at: 1).first?.neededBytes["c"]
    }
    #expect(needed(trash: 0, [:]) == 250)
    #expect(needed(trash: 0, ["c": share]) == 63)
    #expect(needed(trash: 25, ["c": share]) == 38, "each share has as much in the trash")
    #expect(needed(trash: 50, ["c": share]) == nil)
  }
}
