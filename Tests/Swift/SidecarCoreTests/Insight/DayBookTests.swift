import InsightCore
import SidecarCore
import Testing

/// The history of a cache by day.
@Suite struct DayBookTests {
  private let day = DayBook.dayMilliseconds

  @Test("A new day begins with the size of the day before, and the days come back from the record")
  func days() throws {
    var record = InsightRecord(at: 0)
    record.days.note(live: EntryAmount(entries: 2, bytes: 20), at: 10 * day)
    record.days.note(live: EntryAmount(entries: 3, bytes: 30), at: 11 * day - 1)
    record.days.note(evicted: EntryAmount(entries: 1, bytes: 5), at: 11 * day)
    record.days.note(Lookups(hits: 4, misses: 1), at: 14 * day)
    let days = record.days.days
    #expect(days.map(\.number) == [10, 11, 14])
    #expect(days.map(\.live.bytes) == [30, 30, 30])
    #expect(days.map(\.evicted.bytes) == [0, 5, 0])
    #expect(try InsightRecord(decoding: record.encoded()) == record)
  }

  @Test("Evictions that wait for a subscriber are taken out of the latest days")
  func waiting() {
    var book = DayBook()
    book.note(evicted: EntryAmount(entries: 3, bytes: 30), at: day)
    book.note(evicted: EntryAmount(entries: 1, bytes: 10), at: 2 * day)
    let days = book.settled(at: 2 * day, waiting: EntryAmount(entries: 2, bytes: 20))
    #expect(days.map(\.evicted) == [EntryAmount(entries: 2, bytes: 20), EntryAmount()])
  }

  @Test(
    "The oldest days give way, and a date that was wrong for a while costs one day", arguments: [0, 9_000] as [Int64])
  func wrongDate(wrong: Int64) {
    var book = DayBook()
    for number in 1_000..<1_200 as Range<Int64> { book.note(Lookups(hits: 1), at: number * day) }
    #expect(book.days.count == DayBook.maxDays)
    book.note(Lookups(hits: 1), at: wrong * day)
    book.note(Lookups(hits: 1), at: 1_200 * day)
    let days = book.settled(at: 1_200 * day, waiting: EntryAmount())
    #expect(days.count >= DayBook.maxDays - 1)
    #expect(days.last?.number == 1_200)
  }
}
