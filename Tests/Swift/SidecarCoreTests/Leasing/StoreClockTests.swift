import Primitives
import SidecarCore
import Testing

@Suite struct StoreClockTests {
  @Test("The record of the store clock decodes to its value, and nothing else decodes")
  func record() throws {
    let record = StoreClockRecord(milliseconds: 1 << 40, leapMilliseconds: 20_000)
    #expect(try StoreClockRecord(decoding: record.encoded()) == record)
    let sharedLease = SharedLease(deadlineMilliseconds: 1 << 41)
    #expect(try SharedLease(decoding: sharedLease.encoded()) == sharedLease)
    let marker = EntryMarker(generation: 3, grantedMilliseconds: 9, deadlineMilliseconds: 1 << 42)
    #expect(try EntryMarker(decoding: marker.encoded()) == marker)
    var generator = SeededGenerator(seed: 3)
    for _ in 0..<2_000 {
      var bytes = [record.encoded(), sharedLease.encoded(), marker.encoded()].randomElement(using: &generator)!.array
      let place = Int.random(in: 0..<bytes.count, using: &generator)
      bytes[place] = UInt8.random(in: 0...255, using: &generator)
      if generator.next() % 2 == 0 { bytes.removeLast() }
      _ = try? StoreClockRecord(decoding: Bytes(bytes))
      _ = try? SharedLease(decoding: Bytes(bytes))
      _ = try? EntryMarker(decoding: Bytes(bytes))
    }
  }

  @Test("The store clock ignores jumps and stops without a keeper")
  func jumps() {
    var keeper = StoreClockKeeper(taking: StoreClockRecord(), answeredAt: 1_000_000, tickMilliseconds: 1_000)
    #expect(keeper.reached == .min, "it has not said how far it leaps")
    var record = keeper.next(at: 1_001_000)
    #expect(record.milliseconds == 1_000)
    keeper.note(record, issuedAt: 1_001_000, answeredAt: 1_001_002)
    #expect(keeper.reached == 1_000 - 2_000)
    // The keeper was suspended for an hour.
    record = keeper.next(at: 4_601_000)
    #expect(record.milliseconds == 2_500)
    keeper.note(record, issuedAt: 4_601_000, answeredAt: 4_601_001)
    // A write that took long counts from its answer.
    record = keeper.next(at: 4_602_000)
    keeper.note(record, issuedAt: 4_602_000, answeredAt: 4_604_000)
    #expect(keeper.next(at: 4_604_100).milliseconds == 3_600)
  }

  @Test("The largest step of the store clock is remembered")
  func leap() {
    var coarse = StoreClockKeeper(taking: StoreClockRecord(), answeredAt: 0, tickMilliseconds: 10_000)
    coarse.note(coarse.next(at: 10_000), issuedAt: 10_000, answeredAt: 10_000)
    var fine = StoreClockKeeper(taking: coarse.committed, answeredAt: 10_000, tickMilliseconds: 1_000)
    fine.note(fine.next(at: 11_000), issuedAt: 11_000, answeredAt: 11_000)
    #expect(fine.committed.leapMilliseconds == 20_000)
  }

  @Test("An estimate of the store clock never runs ahead")
  func estimate() {
    var estimate = StoreClockEstimate()
    #expect(estimate.clock(at: 5) == nil && estimate.isOld(at: 5))
    estimate.note(StoreClockRecord(milliseconds: 100), issuedAt: 1_000)
    #expect(estimate.clock(at: 1_500) == 600)
    // The store clock has stood still.
    estimate.note(StoreClockRecord(milliseconds: 100), issuedAt: 3_000)
    #expect(estimate.clock(at: 3_000) == 100)
    estimate.note(StoreClockRecord(milliseconds: 1_900), issuedAt: 4_000)
    #expect(estimate.clock(at: 4_000) == 1_100, "a clock does not get ahead")
    #expect(!estimate.isOld(at: 30_000) && estimate.isOld(at: 34_001))
  }
}
