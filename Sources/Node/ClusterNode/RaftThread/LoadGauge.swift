import Primitives

/// Detects whether many callers wait at once. A single caller wants its answer soon. Many callers wait for each other
/// anyway, and all are served sooner by threads that let each other finish (`WakePolicy`).
package struct LoadGauge {
  /// Numbers of callers that wait at the same time. Between the two thresholds the verdict does not change.
  package static let manyCallers = 32
  package static let fewCallers = 16
  /// Each window is judged by its highest number of callers, because no caller waits between two batches.
  package static let windowMilliseconds: Int64 = 100

  package private(set) var isCrowded = false
  private var mostCallers = 0
  private var windowEnd: MonotonicTime

  package init(openedAt now: MonotonicTime) { windowEnd = now.advanced(byMilliseconds: Self.windowMilliseconds) }

  /// Records how many callers wait now and returns whether the verdict has changed.
  package mutating func note(waiting callers: Int, at now: MonotonicTime) -> Bool {
    mostCallers = max(mostCallers, callers)
    guard now >= windowEnd else { return false }
    defer {
      mostCallers = 0
      windowEnd = now.advanced(byMilliseconds: Self.windowMilliseconds)
    }
    guard isCrowded ? mostCallers <= Self.fewCallers : mostCallers >= Self.manyCallers else { return false }
    isCrowded.toggle()
    return true
  }
}
