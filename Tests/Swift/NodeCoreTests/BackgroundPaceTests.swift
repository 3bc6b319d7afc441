import NodeCore
import Primitives
import Testing

/// The pace of background work, on a simulated thread that applies callers' batches and background steps in turn.
@Suite struct BackgroundPaceTests {
  private static let millisecond: Int64 = 1_000_000

  private struct Result {
    var milliseconds: Int64 = 0
    /// Durations of the steps in nanoseconds.
    var steps: [Int64] = []
  }

  /// Works off a backlog. Again and again, the thread sleeps for `idle` nanoseconds and is busy for callers during
  /// `batch` nanoseconds.
  private static func storm(
    units: Int, costNanoseconds: Int64, batch: Int64, idle: Int64 = 0, isServing: Bool = true
  ) -> Result {
    var pace = BackgroundPace()
    var result = Result()
    var now: Int64 = 1_000 * millisecond
    let begin = now
    var left = units
    var thread: Int64 = 0
    while left > 0 {
      now += batch + idle
      thread += batch
      pace.note(threadNanoseconds: thread)
      if isServing { pace.noteCaller(at: MonotonicTime(nanoseconds: now)) }
      guard now >= pace.nextStep.nanoseconds else {
        // Without a batch, the thread sleeps until the step is due.
        if batch == 0 { now = pace.nextStep.nanoseconds }
        continue
      }
      let size = min(left, pace.units(of: .expiry, at: MonotonicTime(nanoseconds: now)))
      pace.noteBacklog(size < left, at: MonotonicTime(nanoseconds: now))
      now += Int64(size) * costNanoseconds
      thread += Int64(size) * costNanoseconds
      pace.note(threadNanoseconds: thread)
      result.steps.append(Int64(size) * costNanoseconds)
      pace.noteStep(
        of: .expiry, units: size, took: Int64(size) * costNanoseconds, at: MonotonicTime(nanoseconds: now))
      left -= size
    }
    result.milliseconds = (now - begin) / millisecond
    return result
  }

  @Test("While callers are served, a put waits for one short step at most", arguments: [300, 1_300, 7_000] as [Int64])
  func shortSteps(cost: Int64) {
    // A second of work: the backlog is gone before it gives way less.
    let result = Self.storm(units: Int(1_000_000_000 / cost), costNanoseconds: cost, batch: 20_000, idle: 80_000)
    // The first steps measure the cost.
    let steps = result.steps.dropFirst(20)
    #expect(steps.allSatisfy { $0 <= BackgroundPace.stepNanoseconds * 5 / 4 })
    let share = Double(result.steps.reduce(0, +)) / Double(result.milliseconds * Self.millisecond)
    #expect((0.2...0.35).contains(share), "the rest of the time is left to callers")
  }

  /// A pace that has seen steps of both kinds at two microseconds a unit, and a request at time 0.
  private static func pace(logWaits: [Int64]) -> BackgroundPace {
    var pace = BackgroundPace()
    let now = MonotonicTime(nanoseconds: 0)
    pace.noteCaller(at: now)
    for wait in logWaits {
      for kind in BackgroundPace.Kind.allCases {
        pace.noteStep(of: kind, units: 100, took: 200_000, behindLog: wait, at: now)
      }
    }
    return pace
  }

  @Test(
    "A sidecar's step takes half of the log's time, within bounds, and a step of expiry does not depend on the log",
    arguments: [(100_000, 100), (600_000, 150), (8_000_000, 250)] as [(Int64, Int)])
  func sidecarSteps(logWait: Int64, units: Int) {
    let pace = Self.pace(logWaits: [logWait])
    let now = MonotonicTime(nanoseconds: Self.millisecond)
    #expect(pace.units(of: .proposal, at: now) == units)
    #expect(pace.units(of: .expiry, at: now) == 250)
  }

  @Test("A sidecar's steps grow when the log stays slow, and not after one slow write")
  func slowLog() {
    let now = MonotonicTime(nanoseconds: Self.millisecond)
    let slow = 8 * Self.millisecond
    #expect(Self.pace(logWaits: [100_000, slow]).units(of: .proposal, at: now) == 100)
    #expect(Self.pace(logWaits: [100_000] + repeatElement(slow, count: 50)).units(of: .proposal, at: now) == 250)
  }

  @Test("A single request shortens a sidecar's steps only for a moment")
  func singleRequest() {
    let later = MonotonicTime(nanoseconds: BackgroundPace.shortStepsMilliseconds * Self.millisecond)
    #expect(Self.pace(logWaits: [100_000]).units(of: .proposal, at: later) == 250)
  }

  @Test(
    "Background work gives way for longer after a series of requests than after single ones",
    arguments: [(1, 10, 100), (2, 10, 200), (50, 10, 500), (5, 400, 500), (50, 600, 100)] as [(Int64, Int64, Int64)])
  func stay(requests: Int64, gapMilliseconds: Int64, stayMilliseconds: Int64) {
    var pace = BackgroundPace()
    var now = MonotonicTime(nanoseconds: 0)
    for _ in 0..<requests {
      now = now.advanced(byMilliseconds: gapMilliseconds)
      pace.noteCaller(at: now)
    }
    #expect(pace.isServing(at: now.advanced(byMilliseconds: stayMilliseconds - 1)))
    #expect(!pace.isServing(at: now.advanced(byMilliseconds: stayMilliseconds)))
  }

  @Test("The time in which the log writes a step counts as its pause")
  func log() {
    let now = MonotonicTime(nanoseconds: Self.millisecond)
    func pause(behindLog nanoseconds: Int64) -> Int64 {
      var pace = BackgroundPace()
      pace.noteCaller(at: now)
      pace.noteStep(of: .expiry, units: 500, took: 500_000, behindLog: nanoseconds, at: now)
      return pace.nextStep.nanoseconds - now.nanoseconds
    }
    #expect(pause(behindLog: 0) == BackgroundPace.restFactor * 500_000)
    #expect(pause(behindLog: 300_000) == BackgroundPace.restFactor * 500_000 - 300_000)
    #expect(pause(behindLog: Self.millisecond * 9) == 0)
  }

  @Test(
    "A step waits for a request only while they are frequent",
    arguments: [(2, true), (100, false)] as [(Int64, Bool)])
  func company(milliseconds: Int64, waits: Bool) {
    var pace = BackgroundPace()
    pace.noteCaller(at: MonotonicTime(nanoseconds: 0))
    let end = MonotonicTime(nanoseconds: milliseconds * Self.millisecond)
    pace.noteStep(of: .expiry, units: 500, took: 500_000, at: end)
    let wait = pace.nextLoneStep.nanoseconds - pace.nextStep.nanoseconds
    #expect(wait == (waits ? BackgroundPace.companyNanoseconds : 0))
  }

  @Test("A million leases with a key each expire within the bound, however busy callers keep the thread")
  func fullLoad() {
    for batch in [1, 4, 8] as [Int64] {
      let result = Self.storm(units: 2_000_000, costNanoseconds: 1_200, batch: batch * Self.millisecond)
      #expect(result.milliseconds <= BackgroundPace.maxBacklogMilliseconds)
      #expect(result.steps.allSatisfy { $0 <= BackgroundPace.longestStepNanoseconds * 5 / 4 })
    }
  }

  @Test("Without callers, steps are longer and follow each other")
  func open() {
    let result = Self.storm(units: 1_000_000, costNanoseconds: 1_000, batch: 0, isServing: false)
    #expect(result.milliseconds == 1_000)
    #expect(result.steps.count < 600)
  }

  @Test("A backlog that has lasted for its bound does not give way any more")
  func bound() {
    // Ten seconds of work: giving way alone, it would take thirty.
    let result = Self.storm(units: 10_000_000, costNanoseconds: 1_000, batch: 10_000, idle: 90_000)
    #expect(result.milliseconds < BackgroundPace.maxBacklogMilliseconds + 7_500)
    #expect(result.steps.last { $0 > Self.millisecond }! > BackgroundPace.stepNanoseconds * 4)
  }

  @Test("A single measurement hardly changes the cost")
  func suspension() {
    var pace = BackgroundPace()
    let now = MonotonicTime(nanoseconds: Self.millisecond)
    for _ in 0..<50 { pace.noteStep(of: .expiry, units: 500, took: 500_000, at: now) }
    let before = pace.units(of: .expiry, at: now)
    pace.noteStep(of: .expiry, units: 500, took: 900 * Self.millisecond, at: now)
    #expect(pace.units(of: .expiry, at: now) >= before * 3 / 4)
  }
}
