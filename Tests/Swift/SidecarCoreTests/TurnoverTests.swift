import SidecarCore
import Testing

@Suite struct TurnoverTests {
  private static let windowMilliseconds: Int64 = 1_000

  private func isNew(_ turnover: inout Turnover, at now: Int64, _ entries: [(time: Int64, bytes: Int64)]) -> Bool {
    turnover.beginCount(at: now, windowMilliseconds: Self.windowMilliseconds)
    for entry in entries {
      turnover.count(EntryRecord(sizeBytes: entry.bytes, registeredAtMilliseconds: entry.time, ttlMilliseconds: 1))
    }
    return turnover.finishCount()
  }

  /// The times at which a cache of 100 entries says so, with a count after each upload.
  private func turns(uploadMilliseconds pause: Int64, bytes: Int64) -> [Int64] {
    var turnover = Turnover()
    var entries = Array(repeating: (time: Int64(-5_000), bytes: bytes), count: 100)
    return (1...100).map { $0 * pause }.filter { now in
      entries = entries.dropFirst() + [(now, bytes)]
      return isNew(&turnover, at: now, entries)
    }
  }

  @Test("A cache says so once for each quarter, also without sizes", arguments: [0, 10])
  func quarters(bytes: Int64) {
    #expect(turns(uploadMilliseconds: 10, bytes: bytes) == [260, 520, 780])
  }

  @Test("A cache that is empty, or that takes four windows to turn over, costs no write")
  func slow() {
    #expect(turns(uploadMilliseconds: 40, bytes: 10).isEmpty)
    var turnover = Turnover()
    #expect(!isNew(&turnover, at: 0, []))
  }

  @Test("One large blob is enough")
  func largeBlob() {
    var turnover = Turnover()
    let old = Array(repeating: (time: Int64(-5_000), bytes: Int64(1)), count: 100)
    #expect(isNew(&turnover, at: 0, old + [(0, 50)]))
  }
}
