import Leases
import Primitives
import Testing

/// Clients choose lease IDs. IDs that collide under a hash without secrets must not be slow.
@Suite struct ChosenIDTests {
  private static let count = 30_000

  /// IDs that collide under multiplications by known constants and folding (`bits ^ bits >> 32`, twice each): computed
  /// by inverting these steps for words whose upper ten and lower 32 bits are equal.
  private static let chosen: [LeaseID] = (0..<UInt64(count)).map { number in
    var bits = number << 32
    bits ^= bits >> 32
    bits &*= inverse(of: 0xd6e8_feb8_6659_fd93)
    bits ^= bits >> 32
    return LeaseID(bitPattern: bits &* inverse(of: 0x9e37_79b9_7f4a_7c15))
  }

  /// Modulo 2^64, by Newton's method.
  private static func inverse(of odd: UInt64) -> UInt64 {
    var inverse = odd
    for _ in 0..<6 { inverse = inverse &* (2 &- odd &* inverse) }
    return inverse
  }

  /// The best of five measurements: each takes milliseconds, in which other processes may use the core.
  private static func time(toGrant ids: [LeaseID]) -> Duration {
    let times = (0..<5).map { _ -> Duration in
      var table = LeaseTable()
      return ContinuousClock().measure {
        for id in ids where id != 0 { check(table.grant(id, ttlMilliseconds: 60_000, at: .zero)) }
      }
    }
    return times.min()!
  }

  /// Colliding IDs would take 400 times as long, far more than the noise of any machine.
  @Test("Lease IDs that a client has chosen to collide are as cheap as others")
  func cost() {
    #expect(Set(Self.chosen).count == Self.count)
    let usual = Self.time(toGrant: (1...LeaseID(Self.count)).map { $0 })
    #expect(Self.time(toGrant: Self.chosen) < usual * 50)
  }
}
