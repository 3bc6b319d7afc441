import SidecarCore
import Testing

@Suite struct QuotaCompactionTests {
  @Test("A compaction that a read has held back is made up for when the read has ended")
  func heldBackByRead() {
    var rule = QuotaCompaction()
    var compacted: Int64 = 0
    rule.noteRead(at: 8)
    rule.noteRegistrations(bytes: 2 << 20)
    for _ in 0..<20 {
      compacted =
        rule.look(nil, isDiskFull: true, revision: 5_000, compacted: compacted, isCompacting: false) ?? compacted
    }
    #expect(compacted == 5_000)
  }
}
