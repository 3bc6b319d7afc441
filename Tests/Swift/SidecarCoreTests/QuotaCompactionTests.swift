import SidecarCore
import Testing

@Suite struct QuotaCompactionTests {
  @Test("A compaction that a read has held back is made up for when the read has ended")
  func heldBackByRead() {
    var rule = QuotaCompaction()
    var compacted: Int64 = 0
    rule.noteRead(at: 8)
    rule.noteChanges(bytes: 2 << 20)
    for _ in 0..<20 {
      compacted =
        rule.look(nil, isDiskFull: true, revision: 5_000, compacted: compacted, isCompacting: false) ?? compacted
    }
    #expect(compacted == 5_000)
  }

  private func admits(_ rule: QuotaCompaction, isDiskFull: Bool = true, waited: Int64 = 0) -> Bool {
    var rule = rule
    return rule.admitRegistrations(bytes: 100, isDiskFull: isDiskFull, waitedMilliseconds: waited)
  }

  @Test(
    "On a full disk, registrations wait for a compaction, also if it is a client's", arguments: [0, 5_000] as [Int64])
  func burst(compacted: Int64) {
    var rule = QuotaCompaction()
    let isFirstAdmitted = rule.admitRegistrations(bytes: 2 << 20, isDiskFull: true, waitedMilliseconds: 0)
    #expect(isFirstAdmitted && !admits(rule))
    #expect(admits(rule, isDiskFull: false))
    #expect(admits(rule, waited: QuotaCompaction.maxWaitMilliseconds))
    let targets = (0..<2).compactMap { _ in
      rule.look(nil, isDiskFull: true, revision: 5_000, compacted: compacted, isCompacting: false)
    }
    #expect(targets == (compacted == 0 ? [5_000] : []))
    #expect(admits(rule))
  }
}
