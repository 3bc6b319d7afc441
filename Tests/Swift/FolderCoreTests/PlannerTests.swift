import FolderCore
import SpaceRule
import Testing

/// What is due, and what goes for space, as tables. It is day 100, and the TTL is 7 days.
@Suite struct PlannerTests {
  private static let day = FileTimes.dayMilliseconds
  private static let now = 100 * day

  /// Its last write and read were on this day.
  private static func entry(_ name: String, day number: Int64 = 1, bytes: Int64 = 100) -> FolderEntry {
    let time = number * day
    var entry = FolderEntry(Array(name.utf8), times: FileTimes(modified: time, accessed: time, changed: time))
    entry.diskBytes = bytes
    return entry
  }

  private static func retention(_ recording: FileTimes.Recording? = .daily) -> Retention {
    var retention = Retention(now: now, recording: recording)
    retention.ttlMilliseconds = 7 * day
    return retention
  }

  struct Row: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let due: Retention.Reason?
    let reasonNotDue: KeepReason
    let change: @Sendable (inout FolderEntry, inout Retention) -> Void

    init(
      _ name: String, _ due: Retention.Reason?, _ reasonNotDue: KeepReason = .notDue,
      change: @escaping @Sendable (inout FolderEntry, inout Retention) -> Void
    ) {
      testDescription = name
      self.due = due
      self.reasonNotDue = reasonNotDue
      self.change = change
    }
  }

  static let rows = [
    Row("unused", .expired) { _, _ in },
    Row("unused for exactly the TTL", .expired) { entry, _ in entry = Self.entry("a", day: 93) },
    Row("written within the TTL", nil) { entry, _ in entry = Self.entry("a", day: 94) },
    Row("read within the TTL", nil) { entry, _ in entry.times.accessed = 94 * day },
    Row("read half a day too early, under relatime", nil) { entry, _ in
      entry.times.accessed = 92 * day + day / 2
      entry.times.isReadSinceChange = true
    },
    Row("the same under strictatime", .expired) { entry, retention in
      entry.times.accessed = 92 * day + day / 2
      entry.times.isReadSinceChange = true
      retention = Self.retention(.always)
    },
    Row("under noatime", nil) { _, retention in retention = Self.retention(.never) },
    Row("in a lower layer", nil, .readsLeaveNoTrace) { entry, _ in entry.times.hidesReads = true },
    Row("the same, but reads do not count", .expired) { entry, retention in
      entry.times.hidesReads = true
      retention = Self.retention(nil)
    },
    Row("copied with its times", .expired) { entry, _ in entry.times.changed = now },
    Row("the same under a watch that was running", nil) { entry, retention in
      entry.times.changed = now
      retention.age = .byArrival
    },
    Row("just unpacked", nil, .justUnpacked) { entry, _ in entry.times.unpacked = now },
    Row("unpacked long ago", .expired) { entry, _ in entry.times.unpacked = 50 * day },
    Row("new, and larger than the limit", .oversized) { entry, retention in
      entry = Self.entry("a", day: 99)
      retention.sizeLimit = SizeLimit(exactly: 99)
    },
    Row("at the cutoff for space", .leastRecentlyUsed) { entry, retention in
      entry = Self.entry("a", day: 98)
      retention.spaceCutoff = UseOrder.Rank(entry)
    },
    Row("behind the cutoff", nil) { entry, retention in
      entry = Self.entry("a", day: 99)
      retention.spaceCutoff = UseOrder.Rank(Self.entry("b", day: 98))
    },
    Row("in the preview that the user has agreed to", .expired) { entry, retention in
      retention.approvedKeys = [pathHash(entry.path)]
    },
    Row("not in that preview", nil) { _, retention in retention.approvedKeys = [] },
  ]

  @Test("An entry is due by its times and the limits, and only with evidence", arguments: rows)
  func due(_ row: Row) {
    var entry = Self.entry("a")
    var retention = Self.retention()
    row.change(&entry, &retention)
    #expect(retention.due(entry)?.reason == row.due)
    if row.due == nil { #expect(retention.reasonNotDue(entry) == row.reasonNotDue) }
  }

  @Test("A job takes what it has not used, unless another job has within the TTL, or it has ignored that cache")
  func job() {
    var elsewhere = Self.entry("other/d")
    elsewhere.placeLength = 5
    let entries = ["used", "shared", "unused", "unrecorded"].map { Self.entry($0) } + [elsewhere]
    var earlier = JobUses()
    for entry in entries where entry.path.pathText != "unrecorded" { earlier.times[pathHash(entry.path)] = Self.day }
    earlier.times[pathHash(entries[1].path)] = 99 * Self.day
    var record = JobRecord(begunAtMilliseconds: Self.now - 1)
    record.usedKeys = [pathHash(entries[0].path)]
    var plan = JobPlan(record, now: Self.now, ttlMilliseconds: 7 * Self.day, earlierUses: earlier)
    for entry in entries { plan.add(entry) }
    var retention = Retention(now: Self.now, recording: .daily)
    retention.job = plan
    #expect(entries.filter { retention.due($0) != nil }.map(\.path.pathText) == ["unused"])
    #expect(plan.ignoredCaches.map(\.pathText) == ["other"])
  }

  struct Limits: Sendable {
    var high: Int64?
    var low: Int64?
    var missing: Int64 = 0
    var undeletable: Int64 = 0
    /// How many entries go in each of the two folders.
    let going: [Int]
  }

  /// Each folder has ten entries of 100 bytes. Those of the first are older than those of the second, except for its last five.
  @Test(
    "Space is made by the least recently used entries, and by no more than it takes",
    arguments: [
      Limits(going: [0, 0]), Limits(high: 1_000, going: [0, 0]), Limits(high: 999, going: [1, 1]),
      Limits(high: 900, low: 600, going: [4, 4]), Limits(high: 1_000, low: 600, going: [0, 0]),
      Limits(high: 0, going: [10, 10]),
      Limits(missing: 701, going: [5, 3]), Limits(high: 800, missing: 500, going: [3, 2]),
      Limits(missing: 9_999, going: [10, 10]),
      Limits(high: 800, undeletable: 300, going: [5, 5]), Limits(high: 800, undeletable: 900, going: [2, 2]),
    ])
  func space(_ limits: Limits) {
    let days: [[Int64]] = [Array(1...5) + Array(31...35), Array(11...20)]
    let ranks = days.map { $0.map { UseOrder.Rank(Self.entry("f\($0)", day: $0)) } }
    let folders = ranks.map { ranks in
      var folder = SpacePlan.Store()
      folder.remainingBytes = 1_000 + limits.undeletable
      folder.undeletableBytes = limits.undeletable
      folder.missing.diskBytes = limits.missing
      folder.sizeLimit = limits.high.map {
        SizeLimit(highBytes: $0, lowBytes: limits.low ?? $0, hardBytes: $0, minAgeMilliseconds: 0)
      }
      for rank in ranks { folder.candidates.add(rank, .init(folderBytes: 100, diskBytes: 100)) }
      return folder
    }
    let decisions = SpacePlan(for: folders, now: Self.now).decisions
    let going = zip(ranks, decisions).map { ranks, decision in ranks.count(where: decision.takes) }
    #expect(going == limits.going)
  }

  @Test("A file with several links frees its blocks once, and only with its last name")
  func links() {
    let names = [1, 2].map { (day: Int64) in
      var entry = Self.entry("f\(day)", day: day)
      entry.linked[7] = .init(links: 2, sizeBytes: 100, diskBytes: 100)
      return entry
    }
    var blocks = SharedBlocks()
    blocks.add(names[0])
    #expect(blocks.gain(of: names[0]).diskBytes == 0 && blocks.gain(of: names[0]).folderBytes == 100)
    blocks.add(names[1])
    #expect(names.map { blocks.gain(of: $0).diskBytes } == [0, 100])
  }

  @Test("A shared file belongs to the entry that stays longest, even if that was used first", arguments: [false, true])
  func ownerOfSharedFile(isNewerDue: Bool) {
    var older = Self.entry("older", day: 1)
    var newer = Self.entry("newer", day: 2)
    older.linked[7] = .init(links: 2, sizeBytes: 100, diskBytes: 100)
    newer.linked = older.linked
    var blocks = SharedBlocks()
    blocks.add(older)
    if !isNewerDue { blocks.keep(older) }
    var ofOtherThread = SharedBlocks()
    ofOtherThread.add(newer, isDue: isNewerDue)
    blocks.add(ofOtherThread)
    #expect(blocks.gain(of: older).folderBytes == 100)
    #expect(blocks.gain(of: newer).folderBytes == 0)
  }

  @Test("The lines of a preview have the largest entries first, and add up to its total")
  func lines() {
    var report = CleaningReport()
    for number in Int64(1)...25 {
      var entry = Self.entry("c\(number % 2)/f\(number)", day: 100 - 10 - number, bytes: number)
      entry.placeLength = 2
      report.count(entry, bytes: number)
      report.delete(entry, because: .expired, gain: .init(folderBytes: number, diskBytes: number), Self.retention())
    }
    let rows = ReportText(report, root: "/r", step: { _ in "" }).deletionLines.dropFirst().map {
      $0.split(separator: " ").joined(separator: " ")
    }
    #expect(
      rows.prefix(3) == ["64 B 11d+ 8 smaller entries in c1", "56 B 12d+ 7 smaller entries in c0", "25 B 35d c1/f25"])
    #expect(
      rows.reduce(0) { $0 + Int64($1.prefix { $0 != " " })! } == report.deleted.bytes && report.deleted.bytes == 325)
  }
}
