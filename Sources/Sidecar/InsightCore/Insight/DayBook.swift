import Primitives
import SidecarCore

/// The size of a cache, its evictions and its lookups, for each day of the last three months. Days are those of UTC. A
/// day on which the sidecar did not run is absent.
package struct DayBook: Hashable, Sendable {
  package struct Day: Hashable, Sendable {
    /// Days since 1970.
    package var number: Int64
    /// The live entries, as they were last seen on this day.
    package var live = EntryAmount()
    /// Evictions that were not taken back.
    package var evicted = EntryAmount()
    package var lookups = Lookups()

    package var startMilliseconds: Int64 { number &* DayBook.dayMilliseconds }
  }

  package static let dayMilliseconds: Int64 = 86_400_000
  package static let maxDays = 91

  /// Sorted by their numbers.
  package private(set) var days: [Day] = []

  package init() {}

  package mutating func note(live: EntryAmount, at now: Int64) {
    let place = place(at: now)
    days[place].live = live
  }

  package mutating func note(evicted: EntryAmount, at now: Int64) {
    let place = place(at: now)
    days[place].evicted += evicted
  }

  package mutating func note(_ lookups: Lookups, at now: Int64) {
    let place = place(at: now)
    days[place].lookups += lookups
  }

  /// Takes this much out of the latest evictions.
  package mutating func takeBack(_ amount: EntryAmount) {
    var rest = amount.shown
    for place in days.indices.reversed() {
      guard rest != EntryAmount() else { return }
      let evicted = days[place].evicted
      let part = EntryAmount(entries: min(rest.entries, evicted.entries), bytes: min(rest.bytes, evicted.bytes))
      // Sizes of revived entries are rounded, so a few bytes may be left without an entry.
      days[place].evicted = part.entries == evicted.entries ? EntryAmount() : evicted - part
      rest = rest - part
    }
  }

  /// The days up to `now`, with only those evictions that have freed space. `waiting` are the evictions that subscribers
  /// have not acknowledged.
  package func settled(at now: Int64, waiting: EntryAmount) -> [Day] {
    var book = self
    book.takeBack(waiting)
    let today = now / Self.dayMilliseconds
    return book.days.filter { $0.number <= today && $0.number > today - Int64(Self.maxDays) }
  }

  /// Begins the day if it is new, with the size of the day before it.
  private mutating func place(at now: Int64) -> Int {
    let number = now / Self.dayMilliseconds
    if let place = days.lastIndex(where: { $0.number == number }) { return place }
    if days.count >= Self.maxDays {
      // The day that is farthest away gives way, so that a date that was wrong for a while costs few right ones.
      let isFirstFarther = (number &- days[0].number).magnitude >= (days[days.count - 1].number &- number).magnitude
      days.remove(at: isFirstFarther ? 0 : days.count - 1)
    }
    let place = days.firstIndex { $0.number > number } ?? days.count
    days.insert(Day(number: number, live: place > 0 ? days[place - 1].live : EntryAmount()), at: place)
    return place
  }

  // MARK: In `InsightRecord`

  func encode(into writer: inout ByteWriter) {
    writer.writeCount(days.count)
    for day in days {
      writer.writeSigned(day.number)
      for amount in [day.live, day.evicted] {
        writer.writeSigned(amount.entries)
        writer.writeSigned(amount.bytes)
      }
      writer.writeSigned(day.lookups.hits)
      writer.writeSigned(day.lookups.misses)
    }
  }

  init(decoding reader: inout ByteReader) throws(DecodingFailure) {
    for _ in 0..<(try reader.readCount(minimumSize: 7)) {
      var day = Day(number: try reader.readSigned())
      day.live = EntryAmount(entries: try reader.readSigned(), bytes: try reader.readSigned())
      day.evicted = EntryAmount(entries: try reader.readSigned(), bytes: try reader.readSigned())
      day.lookups = Lookups(hits: try reader.readSigned(), misses: try reader.readSigned())
      days.append(day)
    }
  }
}
