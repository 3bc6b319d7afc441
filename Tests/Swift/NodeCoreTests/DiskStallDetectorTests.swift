import NodeCore
import Primitives
import Testing

/// Checks when a leader considers its own disk stuck. The limit is one second.
struct DiskStallDetectorTests {
  private var patience = DiskStallDetector()

  private mutating func isExhausted(durable: UInt64, last: UInt64, at milliseconds: Int64) -> Bool {
    patience.isExhausted(
      durable: durable, last: last, at: MonotonicTime(nanoseconds: milliseconds * 1_000_000),
      patienceMilliseconds: 1_000)
  }

  @Test("A log without pending writes has not stalled") mutating func durable() {
    for second in 0..<10 { #expect(!isExhausted(durable: 7, last: 7, at: Int64(second) * 1_000)) }
  }

  @Test("A log without progress for the whole timeout has stalled") mutating func stalled() {
    #expect(!isExhausted(durable: 7, last: 8, at: 0))
    #expect(!isExhausted(durable: 7, last: 20, at: 999))
    #expect(isExhausted(durable: 7, last: 20, at: 1_000))
  }

  @Test("A slow disk that makes progress has not stalled") mutating func slow() {
    for step in 0..<20 {
      #expect(!isExhausted(durable: UInt64(7 + step), last: 100, at: Int64(step) * 900))
    }
  }

  @Test("The timeout begins with the first pending entry") mutating func start() {
    #expect(!isExhausted(durable: 7, last: 7, at: 0))
    #expect(!isExhausted(durable: 7, last: 8, at: 5_000))
    #expect(isExhausted(durable: 7, last: 8, at: 6_000))
  }

  @Test("A stall is reported once per timeout") mutating func once() {
    #expect(!isExhausted(durable: 7, last: 8, at: 0))
    #expect(isExhausted(durable: 7, last: 8, at: 1_000))
    #expect(!isExhausted(durable: 7, last: 8, at: 1_100))
    #expect(isExhausted(durable: 7, last: 8, at: 2_000))
  }
}
