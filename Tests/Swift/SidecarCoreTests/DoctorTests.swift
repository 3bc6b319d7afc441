import DeliveryCore
import InsightCore
import Primitives
import SidecarCore
import Testing
import TextFormats

@Suite struct DoctorTests {
  private static let day: Int64 = 86_400_000
  private static let log = "/var/log/nginx/access.log"

  /// Returns a checkup of one cache, "c", whose hits are received and which has a janitor.
  private func checkup(_ change: (inout Checkup) -> Void = { _ in }) -> Checkup {
    var tally = LineTally()
    tally.count(.report(key: "ab/cd", .hit), of: Array("a line".utf8)[...])
    var hook = Checkup.Hook(.log, source: Self.log, prefix: "/cache/")
    hook.lines = tally
    hook.heardMilliseconds = 400
    var janitor = JanitorReport(cache: "c", root: "/srv/cache", layout: "{key}")
    janitor.fits = true
    janitor.disk = JanitorReport.Disk(id: "1", freeBytes: 50 << 30, totalBytes: 100 << 30, trashBytes: 0)
    var subscriber = Checkup.Subscriber(name: "janitor-c", isConnected: true)
    subscriber.janitor = janitor
    var cache = Checkup.Cache(name: "c", ttlMilliseconds: 7 * Self.day)
    cache.hooks = [hook]
    cache.subscribers = [subscriber]
    cache.liveEntries = 5
    cache.liveBytes = 1 << 40
    cache.survey = AgeSurvey()
    var checkup = Checkup(
      wallMilliseconds: 1_000 * Self.day, runningMilliseconds: 5_000, clockShiftMilliseconds: 0,
      events: "/run/events.sock",
      store: Checkup.Store(answerMilliseconds: 2, problem: nil))
    checkup.caches = [cache]
    change(&checkup)
    return checkup
  }

  /// Returns the findings that report a problem.
  private func troubles(_ change: (inout Checkup) -> Void) -> [Finding] {
    Diagnosis(checkup(change)).findings.filter { $0.mark != .well }
  }

  @Test("In the container image, no remedy needs systemd or the folder of a cluster", arguments: [false, true])
  func image(isInImage: Bool) {
    var broken = Checkup.Certificate(file: "b.crt", use: "y")
    broken.problem = "no certificate in it"
    let found = troubles {
      $0.isInImage = isInImage
      $0.certificates = [Checkup.Certificate(file: "expired.crt", use: "x"), broken]
      $0.caches[0].goneSidecars = ["c@d", AttachedHearing.hearer("a")]
      $0.store.memoryLimitBytes = 1 << 20
    }
    let remedies = found.compactMap(\.remedy)
    #expect(remedies.count == 5)
    for remedy in remedies {
      #expect((remedy.contains("leasehold cluster") || remedy.contains("MemoryMax")) != isInImage, "\(remedy)")
    }
  }

  @Test("Members that are down or far behind are named")
  func cluster() {
    func texts(_ lags: [Int64?]) -> [String] {
      troubles { $0.members = lags.enumerated().map { Checkup.Member(name: "m\($0)", lag: $1) } }.map(\.text)
    }
    #expect(texts([0]).isEmpty && texts([0, 300, 0]).isEmpty)
    #expect(texts([0, 5_000, 0]) == ["m1 is 5,000 log entries behind"])
    #expect(texts([0, nil, 0, 0, 0]) == ["m1 is down; 1 more may fail"])
  }

  @Test("Only members that can write are counted")
  func writers() {
    func verdicts(_ outcomes: [TestWrite.Outcome], learner: Int? = nil) -> [String] {
      let members = outcomes.enumerated().map { place, outcome in
        var member = Checkup.Member(name: "m\(place)", isLearner: place == learner, lag: 0)
        member.testWrite = outcome
        return member
      }
      return troubles { $0.members = members }.map { "\($0.mark):\($0.text.split(separator: ";").last ?? "")" }
    }
    #expect(verdicts([.applied, .stored, .applied]).isEmpty)
    #expect(verdicts([.applied, .hangs, .applied, .applied, .applied]) == ["fault: 1 more may fail"])
    #expect(verdicts([.applied, .hangs, .applied, .applied], learner: 1) == ["note: 1 more may fail"])
    #expect(verdicts([.applied, .unconfirmed, .applied]) == ["note: one more loss stops the cluster"])
    #expect(verdicts([.stored, .unconfirmed, .unconfirmed]) == ["fault: too few members are left for a quorum"])
  }

  @Test("A disk hangs only if entries wait for it, and it stores none of them")
  func testWrite() {
    func outcome(last: UInt64, durable: UInt64, applied: UInt64, from arrival: Int64 = 10) -> TestWrite.Outcome? {
      var test = TestWrite(from: .init(last: 5, durable: 5, applied: 5), at: 0)
      for now in [arrival, 4_000] { test.note(.init(last: last, durable: durable, applied: applied), at: now) }
      return test.outcome(takesProposals: true)
    }
    #expect(outcome(last: 9_000, durable: 6, applied: 6) == .applied)
    #expect(outcome(last: 6, durable: 6, applied: 5) == .stored)
    #expect(outcome(last: 6, durable: 5, applied: 5) == .hangs)
    #expect(outcome(last: 6, durable: 5, applied: 5, from: 3_900) == .unconfirmed)
    #expect(outcome(last: 5, durable: 5, applied: 5) == .unconfirmed)
  }

  @Test("A subscriber that has caught up is not called slow, and hides no late eviction", arguments: [false, true])
  func caughtUp(isConnected: Bool) {
    var diligent = Checkup.Subscriber(name: "diligent", isConnected: isConnected)
    diligent.backlog = .caughtUp
    let found = troubles {
      $0.caches[0].subscribers.append(diligent)
      $0.caches[0].owed = 1
      $0.caches[0].owedMilliseconds = 8 * Self.day
    }
    #expect(found.compactMap(\.kind) == [.lateEviction])
    #expect(found.contains { $0.text.hasPrefix("diligent") } != isConnected)
  }

  @Test("A cache with reports and a janitor has no findings")
  func well() {
    let diagnosis = Diagnosis(checkup())
    #expect(diagnosis.isWell)
    #expect(diagnosis.findings.allSatisfy { $0.mark == .well && $0.remedy == nil })
    #expect(diagnosis.findings.map(\.topic) == [.hearing, .lines, .janitor, .disk, .store, .clock])
    #expect(diagnosis.findings[0].text == "ab/cd was used 0.4s ago, says \(Self.log)")
  }

  @Test("A fault of a hook is reported with its reason and remedy")
  func hookFault() {
    let found = troubles {
      $0.caches[0].hooks[0].fault = .init(reason: "permission denied", remedy: "join the group adm")
    }
    #expect(found.map(\.mark) == [.fault])
    #expect(found[0].text.contains("\(Self.log): permission denied"))
    #expect(found[0].remedy?.contains("join the group adm") == true)
  }

  @Test("A cache without any report is reported, with the meaning of its lines")
  func neverHeard() {
    func found(_ meaning: LineMeaning?, _ line: String) -> [Finding] {
      troubles {
        $0.caches[0].hooks[0].heardMilliseconds = nil
        $0.caches[0].hooks[0].lines = LineTally()
        if let meaning { $0.caches[0].hooks[0].lines.count(meaning, of: Array(line.utf8)[...]) }
      }
    }
    let quiet = found(nil, "")
    #expect(quiet.map(\.mark) == [.fault])
    #expect(quiet[0].text.contains("has ever been reported"))
    #expect(quiet[0].remedy?.contains("fetch something") == true)
    let outside = found(.outside, "GET 200 - /ccache/ab/cd")
    #expect(outside[0].text.contains("outside /cache/: 1 (such as /ccache/ab/cd)"))
    #expect(outside[0].remedy?.contains("--sidecar-strip /ccache/,") == true)
    let unreadable = found(.unreadable, #"10.0.0.1 - - [21/Dec/2026:05:44:18 +0000] "GET /cache/a HTTP/1.1" 200 5"#)
    #expect(unreadable[0].remedy?.contains("--sidecar-format combined") == true)
  }

  @Test("Reports of an earlier run or another sidecar count")
  func heardBefore() {
    let found = Diagnosis(
      checkup {
        $0.caches[0].hooks[0].heardMilliseconds = nil
        $0.caches[0].heardMilliseconds = 60_000
      }
    ).findings
    #expect(found[0].mark == .well)
    #expect(found[0].text.contains("1m ago"))
  }

  @Test("A quiet cache is reported in time, with the setting that keeps it")
  func silence() {
    let long = troubles { $0.caches[0].hooks[0].heardMilliseconds = 2 * Self.day }
    #expect(long.map(\.mark) == [.note])
    #expect(long[0].text.contains("empty in 5d"))
    #expect(long[0].remedy?.contains("silence=1d") == true)
    let silent = troubles {
      $0.caches[0].hearing = .silent
      $0.caches[0].silenceMilliseconds = Self.day
      $0.caches[0].hooks[0].heardMilliseconds = 2 * Self.day
    }
    #expect(silent.map(\.mark) == [.note])
    #expect(silent[0].text.contains("silent"))
  }

  @Test("A few unreadable lines are only a remark")
  func lines() {
    let found = troubles {
      $0.caches[0].hooks[0].lines.count(.unreadable, of: Array("no such format".utf8)[...])
      $0.caches[0].hooks[0].lines.count(.outside, of: Array("GET 200 - /metrics".utf8)[...])
    }
    #expect(found.map(\.mark) == [.note])
    #expect(found[0].text.contains("not understood: 1 (such as no such format), outside /cache/: 1 (such as /metrics)"))
  }

  @Test("Evictions without a janitor are a fault, with the command that starts one")
  func janitors() {
    let nobody = troubles {
      $0.caches[0].subscribers = []
      ($0.caches[0].owed, $0.caches[0].owedMilliseconds) = (3, 3_600_000)
    }
    #expect(nobody.map(\.mark) == [.fault])
    #expect(nobody[0].text.contains("3 evictions wait, the oldest for 1h"))
    #expect(nobody[0].remedy?.contains("leasehold janitor --cache c --root FOLDER --events /run/events.sock") == true)
    let gone = troubles { $0.caches[0].subscribers = [.init(name: "janitor-c", isConnected: false)] }
    #expect(gone.map(\.mark) == [.fault])
    let elsewhere = troubles {
      $0.caches[0].subscribers = [.init(name: "janitor-c", isConnected: false)]
      $0.caches[0].subscribers[0].isElsewhere = true
    }
    #expect(elsewhere.map(\.mark) == [.note])
    let lost = troubles { $0.caches[0].subscribers[0].janitor?.fits = false }
    #expect(lost.map(\.mark) == [.fault])
    #expect(lost[0].text.contains("/srv/cache"))
  }

  @Test("A full disk is reported, and one below its minimum free space")
  func disks() {
    let full = troubles { $0.caches[0].subscribers[0].janitor?.disk?.freeBytes = 1 << 30 }
    #expect(full.map(\.mark) == [.fault])
    let low = troubles {
      $0.caches[0].freeSpace = "60%"
      $0.caches[0].subscribers[0].diskVerdict = DiskVerdict(isShort: true, isBelowHardMark: false)
    }
    #expect(low.map(\.mark) == [.note])
    #expect(troubles { $0.caches[0].freeSpace = "60%" }.isEmpty, "a member of 0.12 gives no verdict")
    #expect(low[0].text.contains("size=free=60%"))
  }

  @Test("A janitor whose command leaves an eviction waiting for a minute has no tick")
  func failingCommand() {
    let found = troubles {
      $0.caches[0].subscribers = [Checkup.Subscriber(name: "janitor-c-exec", isConnected: true)]
      $0.caches[0].owed = 13
      $0.caches[0].owedMilliseconds = 60_000
    }
    #expect(found.map(\.remedy) == ["see that subscriber's output to find out what delays it"])
  }

  @Test("Replicas that report one full disk give one fault")
  func sharedDisk() {
    let found = troubles {
      $0.caches[0].subscribers[0].janitor?.disk?.freeBytes = 0
      var second = Checkup.Subscriber(name: "janitor-c@b", isConnected: true)
      second.janitor = $0.caches[0].subscribers[0].janitor
      $0.caches[0].subscribers.append(second)
    }
    #expect(found.compactMap(\.kind) == [.fullCacheDisk])
  }

  @Test("A minimum is not called impossible while the entries are being counted", arguments: [true, false])
  func uncountedEntries(isCounted: Bool) {
    let found = troubles { checkup in
      checkup.caches[0].freeSpace = "60%"
      checkup.caches[0].liveBytes = 1
      checkup.caches[0].isCounted = isCounted
    }
    #expect(found.contains { $0.text.contains("cannot be kept") } == isCounted)
  }

  @Test(
    "A certificate is reported when it expires within 30 days, and a short-lived one when its renewal is overdue",
    arguments: [
      (365, 31, nil), (365, 29, .fault), (365, -1, .fault), (60, 25, .note), (60, 14, .fault), (1, 1, nil),
      (30, 3, nil), (30, 1, .fault), (365, 366, .fault),
    ] as [(Int64, Int64, Finding.Mark?)])
  func certificates(_ days: Int64, _ left: Int64, _ mark: Finding.Mark?) {
    var certificate = Checkup.Certificate(file: "node.crt", use: "the client port's")
    certificate.endsMilliseconds = (1_000 + left) * Self.day
    certificate.beginsMilliseconds = certificate.endsMilliseconds - days * Self.day
    let found = troubles { $0.certificates = [certificate] }
    #expect(found.map(\.mark) == [mark].compactMap(\.self))
    #expect(found.allSatisfy { $0.text.contains("node.crt") })
  }

  @Test("Small differences between clocks are not reported")
  func clocks() {
    func marks(_ ahead: Int64, _ uncertainty: Int64) -> [Finding.Mark] {
      Diagnosis(checkup(), clockAheadMilliseconds: ahead, uncertaintyMilliseconds: uncertainty).findings
        .filter { $0.topic == .clock }.map(\.mark)
    }
    #expect(marks(1_900, 0) == [.well])
    #expect(marks(5_000, 4_000) == [.well], "the answer was long on its way")
    #expect(marks(-5_000, 10) == [.note])
    #expect(marks(3_600_000, 10) == [.fault])
    #expect(troubles { $0.clockShiftMilliseconds = -60_000 }.map(\.mark) == [.note])
  }

  @Test("A store without a leader is a fault")
  func store() {
    #expect(troubles { $0.store.problem = "no leader" }.map(\.topic) == [.store])
  }

  @Test("A checkup decodes to its value")
  func coding() throws {
    var certificate = Checkup.Certificate(file: "a.crt", use: "x")
    (certificate.beginsMilliseconds, certificate.endsMilliseconds) = (Self.day, 2 * Self.day)
    var broken = Checkup.Certificate(file: "b.crt", use: "y")
    broken.problem = "no certificate in it"
    let given = checkup {
      $0.certificates = [certificate, broken]
      $0.strayLines.count(.unreadable, of: Array("x \"y\"".utf8)[...])
      $0.caches[0].deafSidecars = ["a@b"]
      $0.caches[0].goneSidecars = ["c@d"]
      ($0.caches[0].owed, $0.caches[0].owedMilliseconds) = (1, 1_500)
      ($0.caches[0].toldMilliseconds, $0.caches[0].heardMilliseconds) = (1, 2)
      ($0.caches[0].silenceMilliseconds, $0.caches[0].freeSpace) = (3, "15%")
      $0.caches[0].hearing = .deaf
      $0.caches[0].keepsWhenDeaf = false
      $0.caches[0].hooks[0].fault = .init(reason: "r", remedy: "s")
      $0.caches[0].hooks.append(.init(.socket, source: "hits.sock", prefix: "/"))
      $0.caches[0].subscribers[0].parked = 4
      $0.isInImage = true
    }
    var writer = JSONWriter()
    writer.object { given.encode(into: &$0) }
    #expect(try Checkup(try JSONValue(parsing: writer.bytes)) == given)
  }
}

@Suite struct LineAdviceTests {
  @Test(
    "A line outside the prefix suggests the right one",
    arguments: [
      ("GET 200 - /ccache/ab/cd", "/cache/", "/ccache/"), ("GET 200 - /build/cache/ab/cd", "/cache/", "/build/cache/"),
      ("GET 200 - /abcd", "/cache/", "/"), ("no request", "/cache/", nil),
    ] as [(String, String, String?)])
  func prefix(_ line: String, _ prefix: String, _ likely: String?) {
    #expect(LineAdvice.likelyPrefix(of: line, insteadOf: prefix) == likely)
  }

  @Test(
    "A line suggests its format",
    arguments: [
      (#"10.0.0.1 - - [21/Dec/2026:05:44:18 +0000] "GET /cache/a HTTP/1.1" 200 5 "-" "ccache""#, "combined"),
      ("GET 200 - /cache/a", "leasehold"), ("something else", nil),
    ] as [(String, String?)])
  func format(_ line: String, _ name: String?) {
    #expect(LineAdvice.formatName(of: line) == name)
  }

  @Test("Without permission to read a file, the remedy names the group to join, except root's")
  func rights() {
    var rights = FileRights(path: "/var/log/a", owner: "www-data", group: "adm", mode: 0o640)
    #expect(rights.remedy(for: "ada", .read).contains("the user ada has to join the group adm"))
    #expect(!rights.remedy(for: "ada", .write).contains("join"))
    rights.group = "root"
    #expect(rights.remedy(for: "ada", .read).contains("chgrp GROUP /var/log/a"))
  }
}
