/// The term of every log entry, stored as runs: terms never fall along a log and seldom change.
package struct TermRuns: Sendable {
  private var runs: [(firstIndex: UInt64, term: UInt64)] = []

  package init() {}

  package init(startingWith base: LogBase) {
    if base.index > 0 { runs = [(base.index, base.term)] }
  }

  /// Appends an entry, or replaces the log from `index` on.
  package mutating func append(index: UInt64, term: UInt64) {
    while let last = runs.last, last.firstIndex >= index { runs.removeLast() }
    if runs.last?.term != term { runs.append((index, term)) }
  }

  /// The term at an index that must be in the log; nil below the first run.
  package func term(at index: UInt64) -> UInt64? {
    runs.last { $0.firstIndex <= index }?.term
  }

  /// Removes the runs that end below `index`.
  package mutating func removeBelow(_ index: UInt64) {
    while runs.count > 1, runs[1].firstIndex <= index { runs.removeFirst() }
  }
}
