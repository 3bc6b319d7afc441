import Primitives

/// Selects the least recently used entries whose sizes add up to `neededBytes`. Entries are added one at a
/// time; at most about twice the selected number are kept in memory.
package struct IdlestEntries: Sendable {
  let neededBytes: Int64
  /// Maximum number of selected entries without a size, because it is unknown how much they free.
  let mostUnsized: Int
  private var choices: [SizeSelection.Choice] = []
  private var sortedCount = 0

  init(neededBytes: Int64, mostUnsized: Int = .max) {
    self.neededBytes = neededBytes
    self.mostUnsized = mostUnsized
  }

  mutating func add(_ choice: SizeSelection.Choice) {
    guard neededBytes > 0 else { return }
    choices.append(choice)
    if choices.count > 2 * sortedCount + 1_024 { compact() }
  }

  private mutating func compact() {
    choices.sort { ($1.idleMilliseconds, $0.key) < ($0.idleMilliseconds, $1.key) }
    var bytes: Int64 = 0
    var unsized = 0
    var count = 0
    while count < choices.count, bytes < neededBytes, unsized < mostUnsized {
      bytes &+= choices[count].sizeBytes
      if choices[count].sizeBytes == 0 { unsized += 1 }
      count += 1
    }
    choices.removeSubrange(count...)
    sortedCount = count
  }

  /// The selected entries, the least recently used first.
  mutating func take() -> [SizeSelection.Choice] {
    compact()
    return choices
  }
}
