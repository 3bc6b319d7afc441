import DequeModule
import Primitives

/// An entry whose lease has ended.
package struct EndedEntry: Hashable, Sendable {
  package var entry: EntryName
  /// When its lease ended, as far as is known, on the monotonic clock of the deciding sidecar.
  package var endedAtMilliseconds: Int64

  package init(_ entry: EntryName, at milliseconds: Int64) {
    self.entry = entry
    endedAtMilliseconds = milliseconds
  }
}

/// Evictions of one cache that wait because of `emit-rate`: a token bucket that holds one second's worth. Waiting
/// entries are still LIVE in the store, with their lease ended; a hit cancels the eviction.
package struct EmissionQueue: Sendable {
  /// Entries above this number are left to the next scan.
  package static let maxWaiting = 100_000

  private var waiting: Deque<EndedEntry> = []
  private var known: Set<EntryName> = []
  private var tokens: Int64
  private var filledAtMilliseconds: Int64
  /// The queue was full at some point, so the store must be scanned again once it is empty.
  package private(set) var hasOverflown = false

  package init(rate: Int64, now: Int64) {
    tokens = rate
    filledAtMilliseconds = now
  }

  package var count: Int { waiting.count }

  package mutating func offer(_ entries: some Sequence<EndedEntry>) {
    for ended in entries where !known.contains(ended.entry) {
      guard waiting.count < Self.maxWaiting else {
        hasOverflown = true
        return
      }
      known.insert(ended.entry)
      waiting.append(ended)
    }
  }

  /// Takes the entries whose turn it is, at most `limit`. Without a rate, all are due.
  package mutating func take(rate: Int64?, limit: Int, now: Int64) -> [EndedEntry] {
    var count = min(waiting.count, limit)
    if let rate {
      fill(rate, at: now)
      count = min(count, Int(tokens))
      tokens -= Int64(count)
    }
    let taken = Array(waiting.prefix(count))
    waiting.removeFirst(count)
    for ended in taken { known.remove(ended.entry) }
    return taken
  }

  private mutating func fill(_ rate: Int64, at now: Int64) {
    let elapsed = min(max(0, now - filledAtMilliseconds), 1_000)
    let earned = elapsed * rate / 1_000
    if earned == 0 { return }
    if tokens + earned >= rate {
      tokens = rate
      filledAtMilliseconds = now
    } else {
      tokens += earned
      // The unused fraction of the time counts towards the next refill.
      filledAtMilliseconds += (earned * 1_000 + rate - 1) / rate
    }
  }

  /// True once after an overflow, as soon as nothing waits any more.
  package mutating func takeOverflow() -> Bool {
    guard hasOverflown, waiting.isEmpty else { return false }
    hasOverflown = false
    return true
  }
}
