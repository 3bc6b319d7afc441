import NIOCore
import PeerTransport
import Testing

@Suite struct StallPatienceTests {
  private let usual = TimeAmount.seconds(2)

  private func at(_ seconds: Int64) -> NIODeadline { .uptimeNanoseconds(0) + .seconds(seconds) }

  @Test("Connections that are replaced in vain are given more time, so that slow members stop replacing them")
  func growth() {
    var patience = StallPatience()
    var limits: [TimeAmount] = []
    for round in 0..<5 as Range<Int64> {
      limits.append(patience.limit(usual, at: at(10 * round)))
      patience.gaveUp(at: at(10 * round))
    }
    #expect(limits == [usual, usual, 2 * usual, 4 * usual, 4 * usual])
  }

  @Test("A path that breaks now and then is replaced without delay each time")
  func partitions() {
    var patience = StallPatience()
    for round in 0..<5 as Range<Int64> {
      #expect(patience.limit(usual, at: at(40 * round)) == usual)
      patience.gaveUp(at: at(40 * round))
      #expect(patience.limit(usual, at: at(40 * round + 1)) == usual)
    }
  }

  @Test("The longer limit ends some time after the last connection was replaced")
  func end() {
    var patience = StallPatience()
    for second in 1...3 as ClosedRange<Int64> { patience.gaveUp(at: at(second)) }
    #expect(patience.limit(usual, at: at(32)) == 4 * usual)
    #expect(patience.limit(usual, at: at(33)) == usual)
  }
}
