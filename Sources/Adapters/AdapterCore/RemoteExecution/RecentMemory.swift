/// Remembers values for one to two times the given time, in two generations. Only their hashes are kept.
struct RecentMemory<Value: Hashable>: Sendable {
  private let milliseconds: Int64
  private let maxCount: Int
  private var recent: Set<Int> = []
  private var former: Set<Int> = []
  private var turnedAtMilliseconds: Int64 = 0

  /// Beyond `maxCount` values, the older ones are forgotten early.
  init(milliseconds: Int64, maxCount: Int = 500_000) {
    self.milliseconds = milliseconds
    self.maxCount = maxCount
  }

  mutating func contains(_ value: Value, at now: Int64) -> Bool {
    turn(at: now)
    let hash = value.hashValue
    return recent.contains(hash) || former.contains(hash)
  }

  mutating func insert(_ value: Value, at now: Int64) {
    turn(at: now)
    recent.insert(value.hashValue)
  }

  mutating func remove(_ value: Value) {
    recent.remove(value.hashValue)
    former.remove(value.hashValue)
  }

  private mutating func turn(at now: Int64) {
    let age = now - turnedAtMilliseconds
    guard age >= milliseconds || recent.count >= maxCount else { return }
    former = age >= 2 * milliseconds ? [] : recent
    recent = []
    turnedAtMilliseconds = now
  }
}
