import ClusterNode
import Primitives
import Testing

@Suite struct LoadGaugeTests {
  private let many = LoadGauge.manyCallers
  private let few = LoadGauge.fewCallers

  private func time(_ milliseconds: Int64) -> MonotonicTime {
    MonotonicTime(nanoseconds: 0).advanced(byMilliseconds: milliseconds)
  }

  /// Returns the verdict after each window, in which at most the given number of callers waited.
  private func verdicts(_ mostCallers: [Int]) -> [Bool] {
    var gauge = LoadGauge(openedAt: time(0))
    return mostCallers.enumerated().map { window, callers in
      let start = Int64(window) * LoadGauge.windowMilliseconds
      let before = gauge.isCrowded
      let isHasty = gauge.note(waiting: callers, at: time(start + 10))
      #expect(!isHasty, "in the middle of a window")
      // All callers have been answered.
      let hasChanged = gauge.note(waiting: 0, at: time(start + LoadGauge.windowMilliseconds))
      #expect(hasChanged == (gauge.isCrowded != before))
      return gauge.isCrowded
    }
  }

  @Test("The highest load within a window decides")
  func maximum() {
    #expect(verdicts([1, many, 1]) == [false, true, false])
  }

  @Test("Between the two limits the verdict does not change")
  func hysteresis() {
    #expect(verdicts([few + 1, many - 1, many]) == [false, false, true])
    #expect(verdicts([many, many - 1, few + 1, few, few + 1]) == [true, true, true, false, false])
  }

  /// An idle member does not wake up to count its callers, so the next caller ends the window.
  @Test("A high load is forgotten one window later, even without callers")
  func silence() {
    var gauge = LoadGauge(openedAt: time(0))
    _ = gauge.note(waiting: many, at: time(100))
    #expect(gauge.isCrowded)
    let hasChanged = gauge.note(waiting: 1, at: time(60_000))
    #expect(hasChanged && !gauge.isCrowded)
  }
}
