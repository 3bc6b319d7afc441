import Primitives
import SidecarCore
import Testing

@Suite struct UnwrittenHitsTests {
  private struct Bench {
    var hits = UnwrittenHits()

    mutating func hit(_ key: String) { hits.note(Bytes(key), KeyMark(Bytes(key))) }

    mutating func written(atSecond second: Int64) -> [String] {
      hits.take(afterPauseOf: .seconds(60), at: second * 1_000).compactMap(\.text)
    }
  }

  @Test("An entry's first hit is written at once, and its later hits together after a pause")
  func busyEntry() {
    var bench = Bench()
    bench.hit("busy")
    #expect(bench.written(atSecond: 0) == ["busy"])
    bench.hit("busy")
    bench.hit("busy")
    bench.hit("other")
    #expect(bench.written(atSecond: 59) == ["other"])
    #expect(bench.written(atSecond: 60) == ["busy"])
    #expect(bench.written(atSecond: 61).isEmpty)
  }

  @Test("Beyond the limit, a hit is not written until other entries have come to rest")
  func limit() {
    var bench = Bench()
    for number in 0..<65_536 { bench.hit("\(number)") }
    bench.hit("further")
    #expect(bench.written(atSecond: 0).count == 65_536)
    #expect(bench.written(atSecond: 60).isEmpty)
    bench.hit("further")
    #expect(bench.written(atSecond: 61) == ["further"])
  }

  @Test("An entry without a hit in its pause is forgotten, so its next hit is a first one")
  func quietEntry() {
    var bench = Bench()
    bench.hit("quiet")
    #expect(bench.written(atSecond: 0) == ["quiet"])
    #expect(bench.written(atSecond: 60).isEmpty)
    #expect(bench.hits.isEmpty)
    bench.hit("quiet")
    #expect(bench.written(atSecond: 61) == ["quiet"])
  }
}
