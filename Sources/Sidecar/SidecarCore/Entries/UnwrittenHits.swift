import DequeModule
import Primitives

/// The hits within the window that the store does not show yet, although a limit ranks by them.
///
/// An entry's first hit is due at once. After that write the entry rests for a pause, and all its hits meanwhile are one write at
/// the end of the pause. So a busy entry costs one write for each pause.
package struct UnwrittenHits: Sendable {
  /// Further entries rank by the sidecar's memory alone.
  private static let maxEntries: Int = 65_536

  /// The entries that are due or rest, with the key of each that has an unwritten hit.
  private var entries: [KeyMark: Bytes?] = [:]
  private var due: [KeyMark] = []
  private var resting: Deque<(marks: [KeyMark], since: Int64)> = []

  package init() {}

  package var isEmpty: Bool { entries.isEmpty }

  package mutating func note(_ key: Bytes, _ mark: KeyMark) {
    if let index = entries.index(forKey: mark) {
      if entries.values[index] == nil { entries.values[index] = key }
    } else if entries.count < Self.maxEntries {
      entries[mark] = key
      due.append(mark)
    }
  }

  /// The keys to write now. `now` is in milliseconds on a monotonic clock.
  package mutating func take(afterPauseOf pause: Duration, at now: Int64) -> [Bytes] {
    while let oldest = resting.first, .milliseconds(now - oldest.since) >= pause { due += resting.removeFirst().marks }
    var keys: [Bytes] = []
    var written: [KeyMark] = []
    for mark in exchange(&due, with: []) {
      guard case let key?? = entries.removeValue(forKey: mark) else { continue }
      keys.append(key)
      written.append(mark)
      entries[mark] = .some(nil)
    }
    if !written.isEmpty { resting.append((written, now)) }
    if entries.isEmpty { entries = [:] }
    return keys
  }
}
