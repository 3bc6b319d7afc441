import InsightCore
import Primitives
import SidecarCore
import Testing

@Suite struct UseSampleTests {
  private static let day: Int64 = 86_400_000

  private func sample(keys: Range<Int>, sidecar: UInt32, from start: Int64) -> UseSample {
    var sample = UseSample(at: start)
    for key in keys {
      let use = UseSample.Use(.miss, of: Bytes("\(key)"), size: CompactSize(Int64(key)), at: start + Int64(key))
      sample.add(use, by: sidecar)
    }
    sample.countHits(Int64(keys.count), by: sidecar, at: start)
    return sample
  }

  @Test("Samples can be joined in any order and repeatedly, and nothing counts twice")
  func joining() {
    let busy = sample(keys: 0..<70_000, sidecar: 1, from: 5_000)
    let calm = sample(keys: 70_000..<70_100, sidecar: 2, from: 1_000)
    var one = busy
    one.join(calm)
    var other = calm
    for _ in 0..<2 { other.join(busy) }
    #expect(one == other)
    #expect(one.hitCount == 70_100 && one.begunAt == 1_000 && one.weight == 2)
  }

  @Test("A full sample fits into one value of the store, and comes back as it was")
  func coding() throws {
    let full = sample(keys: 0..<UseSample.maxUses, sidecar: 1, from: 1_800_000_000_000)
    #expect(full.weight == 1 && full.encoded().count < 1 << 20)
    #expect(try UseSample(decoding: full.encoded()) == full)
  }

  @Test("A damaged value is refused or gives an advice")
  func damage() throws {
    let advisor = Advisor(policy: try CachePolicy(flag: "c:ttl=1d,size=1kB"), source: .cache(Advisor.Facts()))
    let intact = sample(keys: 0..<200, sidecar: 1, from: 0).encoded().array
    let seeds: ClosedRange<UInt64> = 1...40
    var acceptedCount = 0
    for seed in seeds {
      var generator = SeededGenerator(seed: seed)
      var bytes = intact
      for _ in 0..<3 { bytes[Int.random(in: 0..<60, using: &generator)] = UInt8.random(in: 0...255, using: &generator) }
      guard let damaged = try? UseSample(decoding: Bytes(bytes)) else { continue }
      acceptedCount += 1
      #expect(!advisor.advice(damaged, at: 3 * Self.day).text.isEmpty, "seed \(seed)")
    }
    #expect(acceptedCount > 0, "some damaged values reach the advisor")
    #expect(acceptedCount < seeds.count, "some are refused")
  }

  @Test("A thinned sample begins again when its busy time is forgotten, also on the sidecars that join it")
  func restart() {
    let old = sample(keys: 0..<70_000, sidecar: 1, from: 0)
    var later = old
    later.forget(olderThan: 91 * Self.day, at: 100 * Self.day)
    #expect(later.weight == 1 && later.begunAt == 100 * Self.day && later.hitCount == 0)
    var other = old
    other.join(later)
    #expect(other == later)
  }
}
