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
  /// Is called before a key's file is read, and returns what is called afterwards. Both may wait for a disk.
  package typealias Recorder = @Sendable (_ key: Bytes) -> (@Sendable () -> Void)?

  private struct Expected {
    var count = 0
    var until: Int64 = 0
    /// The reads of the file that are under way.
    var readingCount = 0
    /// The value of `endedCount` after the last read of the file. Nil for a download.
    var endedAs: Int?

    func hasEnded(through count: Int) -> Bool { readingCount == 0 && endedAs ?? .max <= count }
  }

  private static let memoryMilliseconds: Int64 = 60_000

  private let clock: SidecarClock
  /// Spares the lock while nothing is expected.
  private let expectedCount = Atomic<Int>(0)
  private let expected = Mutex<[EntryName: Expected]>([:])
  /// The wake-ups of the janitors, by cache.
  private let watchers = Mutex<[String: Wakeup]>([:])
  private let recorders = Mutex<[String: Recorder]>([:])
  private let endedReads = Atomic<Int>(0)

  package init(clock: SidecarClock) { self.clock = clock }

  /// Called when the kernel begins or ceases to report the use of a cache's folder, and so the sidecar's reads in it.
  package func setWatcher(of cache: String, _ janitor: Wakeup?) { watchers.withLock { $0[cache] = janitor } }

  package func setRecorder(of cache: String, _ recorder: Recorder?) { recorders.withLock { $0[cache] = recorder } }

  /// Nil unless a janitor in this process judges the cache's files by their times.
  func recorder(of cache: String) -> Recorder? { recorders.withLock { $0[cache] } }

  /// Runs `read`, which opens the entry's file.
  package func opening<Value>(_ entry: EntryName, _ read: () async -> Value) async -> Value {
    guard let janitor = watchers.withLock({ $0[entry.cache] }) else { return await read() }
    expect(entry, readingCount: 1)
    let value = await read()
    expected.withLock { expected in
      guard let known = expected[entry] else { return }
      expected[entry]?.readingCount = max(0, known.readingCount - 1)
      expected[entry]?.endedAs = endedReads.add(1, ordering: .sequentiallyConsistent).newValue
    }
    janitor.signal()
    return value
  }

  /// The kernel has queued the events of this many reads of files.
  package var endedCount: Int { endedReads.load(ordering: .sequentiallyConsistent) }

  /// Takes the `endedCount` from before the kernel's events that the janitor has dealt with. An open has no event of its own
  /// if it has failed, or if the kernel or the janitor has merged it with another. It must not claim a later use instead.
  package func forgetOpenings(of cache: String, through count: Int) {
    guard expectedCount.load(ordering: .relaxed) > 0 else { return }
    expected.withLock { expected in
      expected = expected.filter { $0.key.cache != cache || !$0.value.hasEnded(through: count) }
      expectedCount.store(expected.count, ordering: .relaxed)
    }
  }

  /// Must be called before the request is sent, because its report may come before its answer.
  package func expect(_ entry: EntryName) { expect(entry, readingCount: 0) }

  private func expect(_ entry: EntryName, readingCount: Int) {
    let now = clock.monotonicMilliseconds()
    expected.withLock { expected in
      expected = expected.filter { now < $0.value.until }
      expected[entry, default: Expected()].count += 1
      expected[entry]?.readingCount += readingCount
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
