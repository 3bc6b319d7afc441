import InsightCore
import Primitives
import SidecarCore
import Testing

/// Compares the counts by deadline, which follow changes, with a count of all entries.
@Suite struct DeadlineBookTests {
  private struct Entry {
    var deadline: Int64
    var size: Int64
    var isPinned: Bool
  }

  /// A cache of which every entry is known.
  private struct Model {
    var entries: [Bytes: Entry] = [:]
    var now: Int64 = 1_000_000
    var revision: Int64 = 1

    func footprint(_ key: Bytes) -> EntryFootprint? {
      entries[key].map { EntryFootprint(deadline: $0.deadline, size: CompactSize($0.size)) }
    }

    /// Sets or removes an entry, and describes that.
    mutating func set(_ key: Bytes, _ entry: Entry?, _ order: DeadlineChange.Order? = nil) -> DeadlineChange {
      let before = footprint(key)
      let isPinned = (entry ?? entries[key])?.isPinned ?? false
      entries[key] = entry
      if order == nil { revision += 1 }
      return DeadlineChange(
        key, from: before, to: footprint(key), usedAt: now, isPinned: isPinned, order ?? .revision(revision))
    }

    func amounts(_ scale: DeadlineScale, prefix: Bytes = Bytes()) -> [EntryAmount] {
      var bins = Array(repeating: EntryAmount(), count: scale.shownCount)
      for (key, entry) in entries where !entry.isPinned && key.hasPrefix(prefix) {
        let bin = Int(max(0, entry.deadline - now) / scale.shownMilliseconds)
        bins[bin] += EntryAmount(entries: 1, bytes: entry.size)
      }
      return bins
    }
  }

  private let policy: CachePolicy
  private let scale: DeadlineScale

  init() throws {
    policy = try CachePolicy(flag: "c:ttl=7d,window=1h,jitter=25%")
    scale = DeadlineScale(policy)
  }

  private func random(_ model: Model, _ generator: inout SeededGenerator) -> Entry {
    Entry(
      deadline: model.now + Int64.random(in: 1...8 * 86_400_000, using: &generator),
      size: Int64.random(in: 0...1_000_000, using: &generator), isPinned: false)
  }

  @Test("Bins are days for a week, and seconds for a TTL of ten seconds")
  func widths() throws {
    #expect(scale.shownMilliseconds == 86_400_000 && scale.shownCount == 9)
    let short = DeadlineScale(try CachePolicy(flag: "c:ttl=10s,window=1s,jitter=25%"))
    #expect(short.shownMilliseconds == 1_000 && short.shownCount == 14)
    let long = DeadlineScale(try CachePolicy(flag: "c:ttl=3650d"))
    #expect(long.shownCount <= 15)
  }

  @Test("Counts that follow changes agree with a count of all entries", arguments: [1, 2, 3] as [UInt64])
  func changes(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    var model = Model()
    var book = DeadlineBook(scale, at: model.now)
    let keys = (0..<400).map { Bytes("p\($0 % 5)/\($0)") }
    for _ in 0..<200 {
      model.now += Int64.random(in: 0...3_600_000, using: &generator)
      var batch: [DeadlineChange] = []
      for (key, entry) in model.entries where entry.deadline <= model.now { batch.append(model.set(key, nil)) }
      for _ in 0..<20 {
        let key = keys.randomElement(using: &generator) ?? keys[0]
        let isGoing = UInt8.random(in: 0..<10, using: &generator) == 0
        batch.append(model.set(key, isGoing ? nil : random(model, &generator)))
      }
      book.note(batch, at: model.now)
    }
    let view = book.tally.view(at: model.now)
    var sum = DeadlineTally.View.Part(binCount: scale.shownCount)
    for part in view.parts { sum.add(part) }
    let expected = model.amounts(scale)
    #expect(sum.total.entries == Int64(model.entries.count))
    #expect(sum.total.bytes == expected.reduce(0) { $0 + $1.bytes })
    // A bin is counted in sixteen parts, so an entry near its edge may count with the neighbour.
    for (bin, amount) in sum.bins.enumerated() {
      let near = model.entries.values.count { entry in
        let rest = (entry.deadline - model.now) % scale.shownMilliseconds
        return min(rest, scale.shownMilliseconds - rest) <= scale.shownMilliseconds / 16
      }
      #expect(abs(amount.entries - expected[bin].entries) <= Int64(near), "bin \(bin)")
    }
    for part in view.parts where !part.prefix.isEmpty {
      let own = model.entries.filter { $0.key.hasPrefix(part.prefix) }
      #expect(part.total.entries == Int64(own.count))
    }
    let next = book.tally.next.first(50).map(\.key)
    let sorted = model.entries.sorted { ($0.value.deadline, $0.key) < ($1.value.deadline, $1.key) }.map(\.key)
    #expect(next == Array(sorted.prefix(50)))
  }

  @Test("The forecast for a cache without any use agrees with its entries", arguments: [0, 300, 20_000])
  func quietForecast(count: Int) throws {
    var generator = SeededGenerator(seed: 9)
    var model = Model()
    var book = DeadlineBook(scale, at: model.now)
    var changes: [DeadlineChange] = []
    for number in 0..<count {
      let entry = Entry(deadline: model.now + 1 + Int64(number), size: 1, isPinned: false)
      changes.append(model.set(Bytes("\(number)"), entry))
    }
    // The list of the next ones to go is used up by renewals.
    for number in 0..<count { changes.append(model.set(Bytes("\(number)"), random(model, &generator))) }
    changes.append(model.set("pinned", Entry(deadline: model.now + 1, size: 1, isPinned: true)))
    book.note(changes, at: model.now)
    let forecast = try #require(book.tally.quietForecast(at: model.now))
    let entries = model.entries.values.filter { !$0.isPinned }
    #expect(forecast.entries == entries.count && forecast.bytes == entries.reduce(0) { $0 + $1.size })
    guard let first = entries.map(\.deadline).min(), let last = entries.map(\.deadline).max() else { return }
    let tolerance = count > NextToGo.capacity ? scale.shownMilliseconds / 16 : 0
    #expect(abs(forecast.firstLossMilliseconds - (first - model.now)) <= tolerance)
    #expect(abs(forecast.lastLossMilliseconds - (last - model.now)) <= tolerance)
  }

  @Test("Changes during a count are neither lost nor counted twice", arguments: [1, 2, 3, 4] as [UInt64])
  func countUnderChanges(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    var model = Model()
    let keys = (0..<300).map { Bytes("p\($0 % 3)/\($0)") }.sorted()
    for key in keys.prefix(200) { _ = model.set(key, random(model, &generator)) }
    // The book knows none of these entries.
    var book = DeadlineBook(scale, at: model.now)
    book.beginCount(at: model.now)
    let early = model.set(keys[250], random(model, &generator))
    book.note([early], at: model.now)
    // The records are read as they are at this revision, the deadlines as they are when a page is read.
    let snapshot = model.entries
    book.placeCount(revision: model.revision, sequence: 0)
    for start in stride(from: 0, to: keys.count, by: 30) {
      let page = keys[start..<start + 30].filter { snapshot[$0] != nil }
      book.count(
        page.map { key in
          DeadlineBook.Counted(
            key: key,
            footprint: model.footprint(key) ?? EntryFootprint(deadline: nil, size: CompactSize(snapshot[key]!.size)),
            usedAt: model.now, isPinned: false)
        }, at: model.now)
      var changes: [DeadlineChange] = []
      for _ in 0..<10 {
        let key = keys.randomElement(using: &generator) ?? keys[0]
        if var entry = model.entries[key] {
          // A renewal has no revision and keeps the size.
          entry.deadline += 1_000
          changes.append(model.set(key, entry, .renewal))
        } else {
          changes.append(model.set(key, random(model, &generator)))
        }
      }
      book.note(changes, at: model.now)
    }
    book.finishCount()
    #expect(book.tally.total.entries == Int64(model.entries.count))
    #expect(book.tally.total.bytes == model.entries.values.reduce(0) { $0 + $1.size })
  }

  private func amounts(_ book: DeadlineBook, _ model: Model) -> [EntryAmount] {
    var sum = DeadlineTally.View.Part(binCount: scale.shownCount)
    for part in book.tally.view(at: model.now).parts { sum.add(part) }
    return sum.bins
  }

  /// The records are read as they were at one revision, and the deadlines as they are now. An entry that was evicted,
  /// renewed with a new lease or registered in between would otherwise count with two deadlines.
  @Test("Entries that change before their page is counted are counted once, as they are", arguments: [false, true])
  func changesAheadOfCount(isToldLate: Bool) {
    let day: Int64 = 86_400_000
    var model = Model()
    func entry(inDays days: Int64) -> Entry {
      Entry(deadline: model.now + days * day + day / 2, size: 10, isPinned: false)
    }
    for number in 0..<8 { _ = model.set(Bytes("\(number)"), entry(inDays: 3)) }
    var book = DeadlineBook(scale, at: model.now)
    book.beginCount(at: model.now)
    let snapshot = model.entries.keys.sorted()
    book.placeCount(revision: model.revision, sequence: 0)
    // A mere renewal shows when the page is read.
    let renewal = model.set("7", entry(inDays: 6), .renewal)
    book.note([renewal], at: model.now)
    let news = [
      model.set("0", nil), model.set("1", nil),
      // A new lease, and a renewal of it.
      model.set("2", entry(inDays: 5)), model.set("2", entry(inDays: 6), .renewal),
      // A new entry, its renewal, and another one that goes again.
      model.set("a", entry(inDays: 2)), model.set("a", entry(inDays: 6), .renewal),
      model.set("b", entry(inDays: 2)), model.set("b", nil),
    ]
    if !isToldLate { book.note(news, at: model.now) }
    book.expectCount(through: "7")
    let page = snapshot.map { key in
      // The lease that "2" had at that revision is gone, like those of "0" and "1".
      let footprint = key == "2" ? nil : model.footprint(key)
      return DeadlineBook.Counted(
        key: key, footprint: footprint ?? EntryFootprint(deadline: nil, size: CompactSize(10)), usedAt: model.now,
        isPinned: false, isChanging: footprint == nil)
    }
    // This hit comes between the reading of its page and the count of it.
    let late = model.set("6", entry(inDays: 7), .renewal)
    book.note([late], at: model.now)
    book.count(page, at: model.now)
    if isToldLate { book.note(news, at: model.now) }
    book.finishCount()
    #expect(amounts(book, model) == model.amounts(scale))
    // Each of them leaves the bin in which it is.
    let ends = model.entries.keys.sorted().map { model.set($0, nil) }
    book.note(ends, at: model.now)
    #expect(amounts(book, model).allSatisfy { $0 == EntryAmount() })
  }

  @Test("A change that a count includes is not counted again when its news comes after the count's end")
  func newsAfterCount() {
    var model = Model()
    let entry = Entry(deadline: model.now + 1_000, size: 10, isPinned: false)
    for key: Bytes in ["own", "other"] { _ = model.set(key, entry) }
    let late = [
      model.set("a", entry), model.set("b", entry), model.set("own", nil), model.set("other", nil, .sequence(7)),
    ]
    let next = [model.set("c", entry)]
    var book = DeadlineBook(scale, at: model.now)
    book.beginCount(at: model.now)
    book.placeCount(revision: model.revision - 1, sequence: 7)
    let page = (["a", "b"] as [Bytes]).map {
      DeadlineBook.Counted(key: $0, footprint: model.footprint($0)!, usedAt: model.now, isPinned: false)
    }
    book.count(page, at: model.now)
    book.finishCount()
    for change in late {
      book.note([change], at: model.now)
      #expect(book.tally.total == EntryAmount(entries: 2, bytes: 20), "\(change.key)")
    }
    book.note(next, at: model.now)
    #expect(amounts(book, model) == model.amounts(scale))
  }

  @Test("An entry leaves its bin, although its deadline is read a little differently each time")
  func roughDeadlines() throws {
    let short = DeadlineScale(try CachePolicy(flag: "c:ttl=10s,window=1s,jitter=0"))
    var book = DeadlineBook(short, at: 0)
    let size = CompactSize(1_000)
    func change(_ key: Int, from before: Int64?, to after: Int64?) -> DeadlineChange {
      func footprint(_ deadline: Int64) -> EntryFootprint { EntryFootprint(deadline: deadline, size: size) }
      return DeadlineChange(
        Bytes("\(key)"), from: before.map(footprint), to: after.map(footprint), usedAt: 0, .revision(Int64(key) + 1))
    }
    book.note((0..<100).map { change($0, from: nil, to: 5_990) }, at: 0)
    book.note((0..<60).map { change($0, from: 6_090, to: nil) }, at: 100)
    let view = book.tally.view(at: 0).parts[0]
    #expect(view.bins.map(\.entries) == [0, 0, 0, 0, 0, 40] + Array(repeating: 0, count: view.bins.count - 6))
    #expect(view.total == EntryAmount(entries: 40, bytes: 40_000))
  }

  @Test("The largest prefixes are shown, however many there are")
  func manyPrefixes() {
    var book = DeadlineBook(scale, at: 0)
    book.beginCount(at: 0)
    book.placeCount(revision: 1, sequence: 0)
    for prefix in 100..<400 {
      let count = prefix == 137 || prefix == 390 ? 50 : 1
      let entries = (0..<count).map { number in
        DeadlineBook.Counted(
          key: Bytes("\(prefix)/\(number)"), footprint: EntryFootprint(deadline: 1_000, size: CompactSize(100)),
          usedAt: 0,
          isPinned: false)
      }
      book.count(entries, at: 0)
    }
    book.finishCount()
    let parts = book.tally.view(at: 0).parts
    #expect(parts.count == DeadlineTally.maxPrefixes + 1)
    let largest = parts.dropFirst().sorted { $0.total.bytes > $1.total.bytes }.prefix(2).map(\.prefix)
    #expect(Set(largest) == ["137/", "390/"])
    #expect(parts.reduce(0) { $0 + $1.total.entries } == 398)
  }

  @Test("A book that no longer fits what happens wants another count")
  func wear() {
    var book = DeadlineBook(scale, at: 0)
    #expect(!book.isWorn(at: 0))
    book.beginCount(at: 0)
    book.placeCount(revision: 1, sequence: 0)
    let entries = (0..<10_000).map { number in
      DeadlineBook.Counted(
        key: Bytes("\(number)"), footprint: EntryFootprint(deadline: Int64(number) * 60_000, size: CompactSize(1)),
        usedAt: 0, isPinned: false)
    }
    book.count(entries, at: 0)
    book.finishCount()
    #expect(!book.isWorn(at: 0))
    // Other sidecars have renewed the entries, so they do not go.
    let later: Int64 = 86_400_000
    book.note([], at: later)
    #expect(book.isWorn(at: later))
  }

  @Test("The list of the next entries stays bounded and right")
  func nextToGo() {
    var generator = SeededGenerator(seed: 5)
    var list = NextToGo()
    var deadlines: [Bytes: Int64] = [:]
    for number in 0..<50_000 {
      let key = Bytes("\(number)")
      let deadline = Int64.random(in: 0...1_000_000_000, using: &generator)
      deadlines[key] = deadline
      list.insert(key, NextToGo.Item(deadline: deadline, usedAt: 0, size: CompactSize(1)))
    }
    #expect(list.count < 2 * NextToGo.capacity && !list.isWhole)
    var sorted = deadlines.sorted { ($0.value, $0.key) < ($1.value, $1.key) }
    #expect(list.first(100).map(\.key) == sorted.prefix(100).map(\.key))
    for (key, deadline) in sorted.prefix(50) { list.remove(key, deadline: deadline) }
    sorted.removeFirst(50)
    #expect(list.first(100).map(\.key) == sorted.prefix(100).map(\.key))
  }
}
