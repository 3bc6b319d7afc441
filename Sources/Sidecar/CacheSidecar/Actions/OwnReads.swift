import HostSupport
import Primitives
import SidecarCore
import Synchronization

/// The downloads by which this sidecar reads the caches over HTTP. The caches' logs report them like those of users, but
/// they are not uses.
///
/// The sidecar asks for a range that begins with the first byte, which the log shows as status 206. A user's complete
/// download has status 200, so it always counts. If the log does not tell a download's size, or if the server does not
/// answer ranges, the two look the same, and the first one within a minute is taken for the sidecar's.
package final class OwnReads: Sendable {
  private struct Expected {
    var count = 0
    var until: Int64 = 0
  }

  private static let memoryMilliseconds: Int64 = 60_000

  private let clock: SidecarClock
  /// Spares the lock while nothing is expected.
  private let expectedCount = Atomic<Int>(0)
  private let expected = Mutex<[EntryName: Expected]>([:])
  private let watched = Mutex<Set<String>>([])

  package init(clock: SidecarClock) { self.clock = clock }

  /// Called when the kernel begins or ceases to report the use of a cache's folder, and so the sidecar's reads in it.
  package func setWatched(_ cache: String, _ isWatched: Bool) {
    watched.withLock { if isWatched { $0.insert(cache) } else { $0.remove(cache) } }
  }

  /// Must be called before the entry's file is opened.
  func expectOpening(_ entry: EntryName) { if watched.withLock({ $0.contains(entry.cache) }) { expect(entry) } }

  /// Must be called before the request is sent, because its report may come before its answer.
  package func expect(_ entry: EntryName) {
    let now = clock.monotonicMilliseconds()
    expected.withLock { expected in
      expected = expected.filter { now < $0.value.until }
      expected[entry, default: Expected()].count += 1
      expected[entry]?.until = now + Self.memoryMilliseconds
      expectedCount.store(expected.count, ordering: .relaxed)
    }
  }

  package func expects(_ entry: EntryName) -> Bool {
    let now = clock.monotonicMilliseconds()
    return expected.withLock { now < $0[entry]?.until ?? .min }
  }

  /// Whether this report is about one of the expected downloads, which is then no longer expected.
  package func claims(_ cache: String, _ key: Bytes, _ request: EntryRequest) -> Bool {
    guard expectedCount.load(ordering: .relaxed) > 0, request == .hit else { return false }
    let now = clock.monotonicMilliseconds()
    return expected.withLock { expected in
      let entry = EntryName(cache: cache, key: key)
      guard let known = expected[entry], now < known.until else { return false }
      expected[entry]?.count -= 1
      if known.count == 1 { expected[entry] = nil }
      expectedCount.store(expected.count, ordering: .relaxed)
      return true
    }
  }
}
