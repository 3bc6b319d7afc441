import EtcdClient
import Testing

/// When leases are renewed, and when they count as lost.
@Suite("EtcdClient: kept leases, moment by moment") struct LeaseKeeperTests {
  private let start = ContinuousClock.now

  private func at(_ milliseconds: Int64) -> ContinuousClock.Instant {
    start.advanced(by: .milliseconds(milliseconds))
  }

  /// A lease of 9 s that was requested at time 0.
  private func keeper(margin: Duration = .zero) -> LeaseKeeper {
    var keeper = LeaseKeeper()
    keeper.keep(1, ttl: .seconds(9), deadline: at(9_000), margin: margin)
    return keeper
  }

  @Test("A lease is renewed every third of its TTL, which counts from the request")
  func renewal() {
    var keeper = keeper()
    #expect(keeper.nextMoment(isStreamOpen: true) == at(3_000))
    #expect(keeper.work(at: at(2_999), isStreamOpen: true) == .init())
    #expect(keeper.work(at: at(3_100), isStreamOpen: true).ask == [1])
    // There is only one open renewal at a time.
    #expect(keeper.work(at: at(3_200), isStreamOpen: true) == .init())
    #expect(keeper.answered(1, ttl: .seconds(9)) == .renewed(until: at(12_100)))
    #expect(keeper.nextMoment(isStreamOpen: true) == at(6_100))
    // An answer without an open renewal changes nothing.
    #expect(keeper.answered(1, ttl: .seconds(9)) == .unknown)
    #expect(keeper.answered(2, ttl: .seconds(9)) == .unknown)
  }

  @Test("A lease that is not confirmed is lost at its deadline, minus the margin")
  func overdue() {
    var keeper = keeper(margin: .seconds(2))
    #expect(keeper.work(at: at(3_000), isStreamOpen: true).ask == [1])
    keeper.streamLost(at: at(4_000))
    #expect(keeper.nextMoment(isStreamOpen: false) == at(7_000))
    #expect(keeper.work(at: at(6_999), isStreamOpen: false) == .init())
    #expect(keeper.work(at: at(7_000), isStreamOpen: false).overdue == [1])
    #expect(keeper.isEmpty)
  }

  @Test("After a broken stream, renewals are sent again at once, and old answers are ignored")
  func reconnect() {
    var keeper = keeper()
    #expect(keeper.work(at: at(3_000), isStreamOpen: true).ask == [1])
    keeper.streamLost(at: at(3_500))
    #expect(keeper.answered(1, ttl: .seconds(9)) == .unknown)
    #expect(keeper.work(at: at(3_600), isStreamOpen: true).ask == [1])
    #expect(keeper.answered(1, ttl: .seconds(9)) == .renewed(until: at(12_600)))
  }

  @Test("A lease that delays the others is renewed last on the next stream")
  func stuck() {
    var keeper = keeper()
    keeper.keep(2, ttl: .seconds(9), deadline: at(10_000), margin: .zero)
    #expect(keeper.work(at: at(3_000), isStreamOpen: true).ask == [1])
    #expect(keeper.work(at: at(4_000), isStreamOpen: true).ask == [2])
    #expect(!keeper.work(at: at(5_999), isStreamOpen: true).isStuck)
    // The other renewal has not waited too long yet.
    #expect(keeper.work(at: at(6_000), isStreamOpen: true).stuckFor == .seconds(3))
    #expect(keeper.work(at: at(7_500), isStreamOpen: true).stuckFor == .milliseconds(3_500), "the last one counts")
    keeper.streamLost(at: at(6_000))
    #expect(keeper.work(at: at(6_001), isStreamOpen: true).ask == [1, 2])
    #expect(keeper.answered(2, ttl: .seconds(9)) != .unknown)
    keeper.keep(3, ttl: .seconds(9), deadline: at(10_500), margin: .zero)
    keeper.streamLost(at: at(8_000))
    #expect(keeper.work(at: at(8_001), isStreamOpen: true).ask == [3, 1])
  }

  @Test("A lease ends at once when the server says that it is gone")
  func gone() {
    var keeper = keeper()
    _ = keeper.work(at: at(3_000), isStreamOpen: true)
    #expect(keeper.answered(1, ttl: .zero) == .gone)
    #expect(keeper.isEmpty)
    #expect(keeper.nextMoment(isStreamOpen: true) == nil)
  }
}
