import Primitives
import SidecarCore
import TestSupport
import Testing

@Suite struct RenewalTableTests {
  private static func random(_ random: inout SeededGenerator) -> RenewalKnowledge {
    if Int.random(in: 0..<8, using: &random) == 0 { return .lost(revision: .random(in: 0...(1 << 60), using: &random)) }
    let longest = CachePolicy.maxTTLMilliseconds
    var lease = RenewedLease(
      lease: .random(in: .min ... .max, using: &random), generation: .random(in: 1...1_000_000, using: &random),
      markerRevision: .random(in: 0...(1 << 60), using: &random),
      issuedAtMilliseconds: .random(in: -1_000...longest, using: &random),
      windowMilliseconds: .random(in: 0...longest, using: &random),
      grantedMilliseconds: .random(in: 0...3 * longest, using: &random))
    lease.hasRefs = .random(using: &random)
    lease.lacksSize = .random(using: &random)
    lease.hasOwnTTL = .random(using: &random)
    lease.reporter = Reporter.allCases.randomElement(using: &random) ?? .http
    lease.size = CompactSize(.random(in: 0...(1 << 40), using: &random))
    return .renewed(lease)
  }

  @Test("A table remembers and forgets as a dictionary does", arguments: 0..<20)
  func likeADictionary(seed: Int) {
    var random = SeededGenerator(seed: UInt64(seed))
    let keys = (0..<Int.random(in: 1...600, using: &random)).map { Bytes("\($0)") }
    var table = RenewalTable()
    var model: [Bytes: RenewalKnowledge] = [:]
    for _ in 0..<4_000 {
      let key = keys[Int.random(in: 0..<keys.count, using: &random)]
      if Int.random(in: 0..<3, using: &random) == 0 {
        table.remove(KeyMark(key))
        model[key] = nil
      } else {
        let knowledge = Self.random(&random)
        table.set(knowledge, for: KeyMark(key))
        model[key] = knowledge
      }
    }
    #expect(table.count == model.count)
    for key in keys { #expect(table[KeyMark(key)] == model[key]) }
  }

  @Test("Whole generations of many keys are found again")
  func manyKeys() {
    var table = RenewalTable()
    for number in 0..<50_000 { table.set(.lost(revision: Int64(number)), for: KeyMark(Bytes("k/\(number)"))) }
    #expect(table.count == 50_000)
    let found = (0..<50_000).map { table[KeyMark(Bytes("k/\($0)"))]?.revision ?? -1 }
    #expect(firstDifference(found, (0..<50_000).map { Int64($0) }) == nil)
    #expect(table[KeyMark("k/50000")] == nil)
  }
}
