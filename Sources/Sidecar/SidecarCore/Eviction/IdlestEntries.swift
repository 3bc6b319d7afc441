import Primitives
import SpaceRule

/// Selects the least recently used entries whose sizes add up to `neededBytes`. Entries are added one at a
/// time; at most about twice the selected number are kept in memory.
struct IdlestEntries: Sendable {
  struct Choice: Sendable {
    let key: Bytes
    let sizeBytes: Int64
    let remainingMilliseconds: Int64
    let idleMilliseconds: Int64

    /// An entry that is held counts as used when the entry that holds it was.
    init(_ entry: AgedEntry, sizeBytes: Int64) {
      key = entry.key
      self.sizeBytes = sizeBytes
      remainingMilliseconds = entry.remainingMilliseconds
      let holderIdle = max(0, entry.record.ttlMilliseconds - entry.remainingMilliseconds)
      idleMilliseconds = entry.isHeld ? min(entry.idleMilliseconds, holderIdle) : entry.idleMilliseconds
    }

    /// The rank of the choice at this place of a sorted list, with the present moment as time 0.
    func rank(at place: Int) -> UseOrder.Rank { .init(usedMilliseconds: 0 &- idleMilliseconds, name: UInt64(place)) }

    var gain: UseOrder.Gain { .init(folderBytes: sizeBytes, diskBytes: sizeBytes, unsized: sizeBytes == 0 ? 1 : 0) }
  }

  let neededBytes: Int64
  /// Maximum number of selected entries without a size, because it is unknown how much they free.
  let mostUnsized: Int
  private var choices: [Choice] = []
  private var sortedCount = 0

  init(neededBytes: Int64, mostUnsized: Int = .max) {
    self.neededBytes = neededBytes
    self.mostUnsized = mostUnsized
  }

  mutating func add(_ choice: Choice) {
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
  mutating func take() -> [Choice] {
    compact()
    return choices
  }
}
