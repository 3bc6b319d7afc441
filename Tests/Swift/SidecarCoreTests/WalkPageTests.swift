import Keyspace
import Primitives
import SidecarCore
import Testing

@Suite struct WalkPageTests {
  private func records(_ count: Int64, valueBytes: Int) -> [KeyRecord] {
    let record = KeyRecord(
      key: "k", value: Bytes([UInt8](repeating: 0, count: valueBytes)), createRevision: 1, modRevision: 1, version: 1)
    return Array(repeating: record, count: Int(count))
  }

  @Test("Pages of small records grow up to the store's limit")
  func smallRecords() {
    var page = WalkPage(most: 10_000)
    var limits: [Int64] = []
    for _ in 0..<5 {
      limits.append(page.limit)
      page.note(records(page.limit, valueBytes: 50))
    }
    #expect(limits == [1_000, 2_000, 4_000, 8_000, 10_000])
  }

  @Test("Pages of large records shrink and grow again")
  func largeRecords() {
    var page = WalkPage(most: 10_000)
    page.note(records(1_000, valueBytes: 9_935))
    #expect(page.limit == 209, "two mebibytes of ten thousand bytes each")
    page.note(records(209, valueBytes: 200_000))
    #expect(page.limit == 100)
    page.note(records(100, valueBytes: 10))
    #expect(page.limit == 200)
  }

  @Test("Pages keep their size when they are already the largest")
  func fixedPages() {
    var page = WalkPage(most: 1_000)
    page.note(records(1_000, valueBytes: 10))
    #expect(page.limit == 1_000)
    page.note([])
    #expect(page.limit == 1_000)
  }
}
