import Primitives
import SidecarCore
import Testing

@Suite struct HookEarTests {
  private func tally(_ meaning: LineMeaning, _ count: Int) -> LineTally {
    var tally = LineTally()
    for _ in 0..<count { tally.count(meaning, of: Array("a line".utf8)[...]) }
    return tally
  }

  private let report = LineMeaning.report(key: "k", .hit)

  @Test("Mostly unreadable lines are a fault; foreign lines are not, once the cache has reports")
  func lines() {
    var ear = HookEar(prefix: "/cache/")
    #expect(ear.fault(at: 0) == nil, "nothing is known yet")
    ear.note(tally(.outside, 2), at: 0)
    #expect(ear.fault(at: 0) == nil)
    ear.note(tally(.outside, 1), at: 0)
    #expect(ear.fault(at: 0) == .outsidePrefix(prefix: "/cache/", example: "a line"))
    ear.note(tally(report, 1), at: 0)
    ear.note(tally(.outside, 10_000), at: 0)
    #expect(ear.fault(at: 0) == nil)
    ear.note(tally(.unreadable, 1_000), at: 0)
    #expect(ear.fault(at: 0) == .unreadableLines(example: "a line"))
    ear.note(tally(report, 1_000), at: 0)
    #expect(ear.fault(at: 0) == nil)
  }

  @Test("Lost lines count for a while, and an unreadable log as long as it lasts")
  func lossesAndLogs() {
    var ear = HookEar(prefix: "/", hasHeard: true)
    ear.noteLoss(at: 1_000)
    #expect(ear.fault(at: 10_999) == .lostReports)
    #expect(ear.fault(at: 11_000) == nil)
    ear.noteLog(.notPermitted)
    #expect(ear.fault(at: 11_000) == .log(.notPermitted))
    ear.noteLog(nil)
    #expect(ear.fault(at: 11_000) == nil)
  }
}

@Suite struct CacheHearingTests {
  private let policy = try! CachePolicy(flag: "c:ttl=7d,silence=1d")
  private static let day: Int64 = 86_400_000

  private func record(_ change: (inout HearingRecord) -> Void) -> HearingRecord {
    var record = HearingRecord()
    change(&record)
    return record
  }

  @Test("A hearing record decodes to its value")
  func codec() throws {
    let given = record {
      $0.unheardUntilMilliseconds = 5
      $0.isDeaf = true
      $0.reportedAtMilliseconds = -7
      $0.aliveAtMilliseconds = 1 << 50
      $0.aliveWallMilliseconds = 9
      $0.settingsChecksum = .max
    }
    #expect(try HearingRecord(decoding: given.encoded()) == given)
  }

  @Test("One sidecar without reports affects the cache, for a day even after it is gone")
  func deaf() {
    let now = 100 * Self.day
    let fine = record { ($0.aliveAtMilliseconds, $0.reportedAtMilliseconds) = (now, now) }
    var deaf = fine
    (deaf.isDeaf, deaf.unheardUntilMilliseconds) = (true, now - 5)
    #expect(missingSince(CacheHearing(["a": fine]), at: now) == nil)
    #expect(missingSince(CacheHearing(["a": fine, "b": deaf]), at: now) == now - 5)
    #expect(CacheHearing(["a": fine, "b": deaf]).state(policy, at: now) == .deaf)
    var gone = fine
    gone.aliveAtMilliseconds = now - Self.day / 2
    #expect(CacheHearing(["a": fine, "b": gone]).state(policy, at: now) == .deaf)
    gone.aliveAtMilliseconds = now - 2 * Self.day
    #expect(CacheHearing(["a": fine, "b": gone]).state(policy, at: now) == .hears)
    let heard = CacheHearing(["a": fine, "b": gone]).heardTime(HearingHistory(), policy, at: now)
    #expect(heard.history.gaps == [Span(from: now - 2 * Self.day, until: now - Self.day)])
  }

  @Test("Time without reports does not count, whichever sidecar reported last")
  func silent() {
    let now = 100 * Self.day
    let silent = record { ($0.aliveAtMilliseconds, $0.reportedAtMilliseconds) = (now, now - 2 * Self.day) }
    #expect(CacheHearing(["a": silent]).state(policy, at: now) == .silent)
    #expect(missingSince(CacheHearing(["a": silent]), at: now) == now - Self.day)
    var heard = silent
    heard.reportedAtMilliseconds = now - 1
    #expect(CacheHearing(["a": silent, "b": heard]).state(policy, at: now) == .hears)
  }

  private typealias Span = HearingHistory.Span

  private func missingSince(_ hearing: CacheHearing, at now: Int64) -> Int64? {
    hearing.heardTime(HearingHistory(), policy, at: now).missingSinceMilliseconds
  }

  private func started(_ name: String, _ records: [String: HearingRecord], at now: Int64, wall: Int64) -> HearingState {
    HearingState(of: name, in: CacheHearing(records), policy, at: StoreMoment(store: now, wall: wall), steady: now)
  }

  private var stopped: HearingRecord {
    record { ($0.aliveAtMilliseconds, $0.aliveWallMilliseconds) = (1_000_000, 5_000_000) }
  }

  @Test("Downtime is a gap of its own length, unless logs deliver its reports", arguments: [false, true])
  func absence(_ hasLogs: Bool) {
    var state = started("a", ["a": stopped], at: 1_010_000, wall: 5_310_000)
    _ = state.update(.behind, policy, hasCompany: false, at: 1_010_100)
    var heard = HeardTime()
    state.complete(&heard, .behind, policy, at: 1_010_200)
    #expect(heard.missingSinceMilliseconds == 1_010_000, "nothing expires until the log is read")
    _ = state.update(.working(haveEverything: hasLogs), policy, hasCompany: false, at: 1_011_000)
    let gap = Span(from: 1_010_000, until: 1_010_000, stoppedMilliseconds: 300_000)
    #expect(state.unsaved.gaps == (hasLogs ? [] : [gap]))
    #expect(state.unsaved.stoppedMilliseconds(after: 1_005_000) == 300_000)
  }

  @Test("Beside other sidecars, an absence counts from the last sign of life")
  func absenceInCompany() {
    let other = record { $0.aliveAtMilliseconds = 1_009_000 }
    var state = started("a", ["a": stopped, "b": other], at: 1_010_000, wall: 5_010_000)
    _ = state.update(.working(haveEverything: false), policy, hasCompany: true, at: 1_010_000)
    #expect(state.unsaved.gaps == [Span(from: 1_000_000, until: 1_010_000)])
  }

  @Test("A stop of the store's clock and a time without the store are gaps")
  func stops() {
    var state = started("a", [:], at: 1_000, wall: 1_000)
    state.reachedStore(at: 2_000, steady: 62_000, wasCutOff: false)
    _ = state.update(.working(haveEverything: false), policy, hasCompany: false, at: 2_000)
    state.live(at: StoreMoment(store: 5_000, wall: 65_000))
    state.reachedStore(at: 9_000, steady: 69_000, wasCutOff: true)
    _ = state.update(.working(haveEverything: false), policy, hasCompany: false, at: 9_000)
    #expect(
      state.unsaved.gaps == [
        Span(from: 1_000, until: 2_000, stoppedMilliseconds: 60_000), Span(from: 5_000, until: 9_000),
      ])
  }

  @Test("The first start of another sidecar does not end a silence; its first report does")
  func newcomer() {
    let now = 100 * Self.day
    let silent = record { ($0.aliveAtMilliseconds, $0.reportedAtMilliseconds) = (now, now - 2 * Self.day) }
    var newcomer = started("b", ["a": silent], at: now, wall: now)
    var hearing = CacheHearing(["a": silent, "b": newcomer.record])
    #expect(missingSince(hearing, at: now) == now - Self.day)
    let endsSilence = newcomer.update(hasReports: true, hearing, policy, at: now + 1)
    #expect(endsSilence)
    hearing.records["b"] = newcomer.record
    #expect(hearing.state(policy, at: now + 2) == .hears)
    #expect(newcomer.unsaved.gaps == [Span(from: now - Self.day, until: now + 1)])
  }

  @Test("The silence of a new cache is counted from its first sidecar's start")
  func newCache() {
    let now = 100 * Self.day
    var first = started("a", [:], at: now, wall: now)
    first.live(at: StoreMoment(store: now + Self.day, wall: now + Self.day))
    let hearing = CacheHearing(["a": first.record])
    #expect(hearing.state(policy, at: now + Self.day) == .hears)
    #expect(hearing.state(policy, at: now + Self.day + 1) == .silent)
  }

  @Test("A sidecar that was deaf when it stopped remains so until its hooks have been checked")
  func deafStart() {
    var stored = stopped
    (stored.isDeaf, stored.unheardUntilMilliseconds) = (true, 900_000)
    var state = started("a", ["a": stored], at: 1_010_000, wall: 5_010_000)
    #expect(missingSince(CacheHearing(["a": state.record]), at: 1_010_500) == 900_000)
    let isChange = state.update(.working(haveEverything: true), policy, hasCompany: false, at: 1_011_000)
    #expect(isChange && !state.record.isDeaf)
    #expect(state.unsaved.gaps == [Span(from: 900_000, until: 1_011_000)])
  }
}
