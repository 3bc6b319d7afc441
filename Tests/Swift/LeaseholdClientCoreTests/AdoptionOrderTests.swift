import LeaseholdClientCore
import Testing
import TextFormats

@Suite("Leased cache: the order of adoption") struct AdoptionOrderTests {
  static let now: Int64 = 1_800_000_000_000
  static let agesSeconds: [Int64] = [0, 1, 60, 3_600, 86_400, 90 * 86_400, 91 * 86_400, 9_000 * 86_400]

  private func idleTimes(under policy: String, afterMilliseconds delay: Int64 = 0) throws -> [Int64] {
    let order = AdoptionOrder(policy: try JSONValue(parsing: policy.utf8), listedAtMilliseconds: Self.now)
    return Self.agesSeconds.map { order.idleMilliseconds(writtenAt: Self.now - $0 * 1_000, now: Self.now + delay) }
  }

  @Test("An older blob is idle for longer, but never for more than its age, and later batches agree")
  func order() throws {
    let policy = #"{"ttl":"7d","window":"1h"}"#
    let times = try idleTimes(under: policy)
    #expect(times == Set(times).sorted())
    #expect(zip(times, Self.agesSeconds).allSatisfy { $0 <= $1 * 1_000 })
    #expect(try idleTimes(under: policy, afterMilliseconds: 600_000) == times.map { $0 + 600_000 })
  }

  @Test(
    "The idle time stays within the window of the shortest TTL, or a thousandth of that TTL",
    arguments: [
      (#"{"ttl":"7d","window":"1h"}"#, 3_600_000),
      (#"{"ttl":"7d","window":"1h","rules":[{"pin":true},{"ttl":"1m"}]}"#, 30_000),
      (#"{"ttl":"1h","window":"0s"}"#, 3_600),
    ])
  func fullLease(policy: String, longestMilliseconds: Int) throws {
    #expect(try idleTimes(under: policy, afterMilliseconds: 86_400_000).max() == Int64(longestMilliseconds))
  }
}
