import Primitives
import SidecarCore
import Testing

@Suite struct ByteSumTests {
  @Test("Totals of the largest entries do not overflow, and are exact again when those have gone")
  func totals() {
    let largest = EntryRecord(sizeBytes: Limits.maxEntrySizeBytes, registeredAtMilliseconds: 0, ttlMilliseconds: 1)
    var totals = CacheTotals()
    totals.liveBytes = 5
    totals.add(largest, 1 << 20)
    #expect(totals.liveBytes == ByteSum.mostBytes)
    totals.add(largest, -(1 << 20))
    #expect(totals.liveBytes == 5)
  }

  @Test("Amounts and rounded sizes take any size")
  func amounts() {
    let largest = EntryAmount(entries: 1, bytes: .max)
    var amount = EntryAmount(entries: 1, bytes: 5)
    for _ in 0..<2 { amount += largest }
    #expect(amount.bytes == ByteSum.mostBytes)
    #expect(amount - largest - largest == EntryAmount(entries: 1, bytes: 5))
    #expect(CompactSize(.max).bytes == ByteSum.mostBytes)
  }
}
