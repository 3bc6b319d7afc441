import ClusterNode
import Primitives
import Testing

/// Tests when the engine commits. The schedule is a value, so no test has to wait.
@Suite struct CommitScheduleTests {
  private static func moment(_ milliseconds: Int64) -> MonotonicTime {
    MonotonicTime(nanoseconds: milliseconds * 1_000_000)
  }

  private func milliseconds(_ schedule: CommitSchedule, _ pending: CommitSchedule.Pending) -> Int64? {
    schedule.nextStart(pending)?.milliseconds
  }

  @Test("Nothing is committed while nothing is applied")
  func idle() {
    #expect(CommitSchedule(openedAt: Self.moment(0)).nextStart(.nothing) == nil)
  }

  @Test("The pause between commits grows with their duration")
  func pause() {
    var schedule = CommitSchedule(openedAt: Self.moment(1_000))
    #expect(milliseconds(schedule, .changes) == 2_000)
    schedule.noteCommit(from: Self.moment(2_000), to: Self.moment(2_005))
    #expect(milliseconds(schedule, .changes) == 3_005, "a short commit: the shortest rest")
    schedule.noteCommit(from: Self.moment(3_500), to: Self.moment(3_550))
    #expect(milliseconds(schedule, .changes) == 6_000, "no more than a fiftieth of the time")
    schedule.noteCommit(from: Self.moment(16_000), to: Self.moment(19_000))
    #expect(milliseconds(schedule, .changes) == 29_000, "ten seconds are the longest rest")
    #expect(milliseconds(schedule, .urgent) == 19_000, "no rest when memory or log are full")
  }

  @Test("The lease clock alone is stored once an hour")
  func clock() {
    var schedule = CommitSchedule(openedAt: Self.moment(0))
    schedule.noteCommit(from: Self.moment(0), to: Self.moment(500))
    #expect(milliseconds(schedule, .clockOnly) == 3_600_500)
  }

  @Test("A failed commit is repeated every second until it succeeds")
  func failure() {
    var schedule = CommitSchedule(openedAt: Self.moment(0))
    schedule.noteFailure(at: Self.moment(700))
    for pending in [CommitSchedule.Pending.nothing, .clockOnly, .changes, .urgent] {
      #expect(milliseconds(schedule, pending) == 1_700)
    }
    schedule.noteCommit(from: Self.moment(1_700), to: Self.moment(1_701))
    #expect(schedule.nextStart(.nothing) == nil)
  }
}
