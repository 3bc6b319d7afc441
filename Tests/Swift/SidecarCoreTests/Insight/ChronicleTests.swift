import InsightCore
import Primitives
import ShortForm
import SidecarCore
import TestSupport
import Testing

/// The chronicle's format: what is written is found again, and damage costs no more than a block.
@Suite struct ChronicleTests {
  /// A ring in memory, as the file has it.
  private struct Ring {
    var blocks: [UInt64: [UInt8]] = [:]
    var pages = ChroniclePages(epoch: 1, ringCount: 8)

    mutating func flush() {
      for block in pages.takeChanged() { blocks[block.number % 8] = block.encoded() }
    }

    /// The readable blocks, the oldest first.
    var readable: [ChronicleBlock] {
      blocks.values.compactMap { try? ChronicleBlock(decoding: $0[...]) }.sorted { $0.number < $1.number }
    }

    func search(_ key: Bytes, since oldest: UInt32 = 0) -> ChronicleSearch {
      var search = ChronicleSearch(key, oldestSeconds: oldest)
      for block in readable { search.add(block) }
      return search
    }
  }

  private func random(_ generator: inout SeededGenerator, at seconds: UInt32) -> ChronicleRecord {
    let size = CompactSize(Int64.random(in: 0...1 << 40, using: &generator))
    let reporter = Reporter.allCases.randomElement(using: &generator) ?? .http
    let event: ChronicleRecord.Event
    switch Int.random(in: 0..<6, using: &generator) {
    case 0: event = .registered(reporter, size, key: nil, refs: [])
    case 1:
      let refs = (0..<Int.random(in: 1...ChronicleRecord.maxRefs, using: &generator)).map { _ in generator.next() }
      let key = Bytes(
        (0..<Int.random(in: 0...1_024, using: &generator)).map { _ in UInt8.random(in: 0...255, using: &generator) })
      event = .registered(reporter, size, key: key, refs: refs)
    case 2: event = .used(reporter)
    case 3:
      event = .evicted(
        EvictionReason.allCases.randomElement(using: &generator) ?? .expired, generation: generator.next(),
        sequence: generator.next(), size, idleSeconds: generator.next())
    case 4: event = .revived(generation: generator.next())
    default: event = .acknowledged("janitor-\(seconds)", through: generator.next())
    }
    var record = ChronicleRecord(generator.next(), at: seconds, event)
    if case .evicted = event, Bool.random(using: &generator) {
      let causes: [EvictionCause?] = [
        nil, .caller(nil), .caller("user ada"), .program(reporter), .limit(.size, value: "1GB"),
      ]
      record.note = ChronicleRecord.Note(Bytes("key/\(seconds)"), cause: causes[Int(seconds) % causes.count])
    }
    return record
  }

  @Test("Every record comes back as it was", arguments: [1, 2, 3] as [UInt64])
  func roundTrip(seed: UInt64) throws {
    var generator = SeededGenerator(seed: seed)
    var pages = ChroniclePages(epoch: 7)
    var written: [ChronicleRecord] = []
    var read: [ChronicleRecord] = []
    for step in 0..<2_000 {
      let record = random(&generator, at: UInt32(step))
      written.append(record)
      pages.append(record)
    }
    for block in pages.takeChanged() {
      let again = try ChronicleBlock(decoding: block.encoded()[...])
      #expect(again.epoch == 7 && again.number == block.number)
      again.forEach { read.append($0) }
    }
    #expect(firstDifference(read, written) == nil)
    #expect(pages.takeChanged().isEmpty)
  }

  @Test("The newest block replaces the oldest, and the memory begins later", .long)
  func ring() {
    var ring = Ring()
    for second in 1...3_000 as ClosedRange<UInt32> {
      ring.pages.append(ChronicleRecord(KeyMark.stableHash(Bytes("\(second)")), at: second, .used(.syslog)))
      ring.flush()
    }
    #expect(ring.readable.count == 8)
    #expect(ring.search("3000").records.count == 1)
    #expect(ring.search("1").records.isEmpty)
    #expect(ring.search("1").rememberedSince ?? 0 > 1_000)
  }

  @Test("A damaged byte costs one block, and nothing is misread", arguments: 1...20 as ClosedRange<UInt64>)
  func damage(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    var ring = Ring()
    var written: Set<ChronicleRecord> = []
    for second in 0..<300 as Range<UInt32> {
      let record = random(&generator, at: second)
      written.insert(record)
      ring.pages.append(record)
    }
    ring.flush()
    let count = ring.readable.count
    let hit = ring.blocks.keys.sorted().randomElement(using: &generator) ?? 0
    for _ in 0..<Int.random(in: 1...4, using: &generator) {
      let place = Int.random(in: 0..<ChronicleBlock.byteCount, using: &generator)
      ring.blocks[hit]?[place] ^= UInt8.random(in: 1...255, using: &generator)
    }
    #expect(ring.readable.count >= count - 1)
    for block in ring.readable { block.forEach { #expect(written.contains($0)) } }
  }

  @Test("Bytes of any kind are refused or read, and never more", arguments: 1...50 as ClosedRange<UInt64>)
  func noise(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    // The checksum is right, so that the records themselves are read.
    var block = ChronicleBlock(number: 1, epoch: 1, begunAtSeconds: 1).encoded()
    for place in 32..<block.count { block[place] = UInt8.random(in: 0...255, using: &generator) }
    let used = UInt16.random(in: 0...UInt16(block.count - 32), using: &generator)
    (block[10], block[11]) = (UInt8(truncatingIfNeeded: used), UInt8(used >> 8))
    let checksum = CRC32C.checksum(block[4...])
    for place in 0..<4 { block[place] = UInt8(truncatingIfNeeded: checksum >> UInt32(8 * place)) }
    var count = 0
    (try? ChronicleBlock(decoding: block[...]))?.forEach { _ in count += 1 }
    #expect(count <= block.count)
  }

  @Test("A block has version 2, and one of version 1 is read", arguments: Reporter.allCases)
  func version(reporter: Reporter) throws {
    var pages = ChroniclePages(epoch: 1, ringCount: 8)
    for one in [reporter, .http] { pages.append(ChronicleRecord(7, at: 1, .used(one))) }
    let bytes = try #require(pages.takeChanged().first).encoded()
    #expect(bytes[8] == 2)
    #expect(try ChronicleBlock(decoding: bytes[...]).encoded() == bytes)
    var old = bytes
    old[8] = 1
    let checksum = CRC32C.checksum(old[4...])
    for place in 0..<4 { old[place] = UInt8(truncatingIfNeeded: checksum >> (8 * place)) }
    #expect(try ChronicleBlock(decoding: old[...]).encoded() == bytes)
  }

  @Test("A block of a later version is refused by its number")
  func laterVersion() {
    var block = ChronicleBlock(number: 1, epoch: 1, begunAtSeconds: 1).encoded()
    block[8] = 3
    #expect(throws: ChronicleBlock.Problem.unknownVersion(3)) { try ChronicleBlock(decoding: block[...]) }
    #expect(throws: ChronicleBlock.Problem.empty) {
      try ChronicleBlock(decoding: [UInt8](repeating: 0, count: ChronicleBlock.byteCount)[...])
    }
  }

  @Test("The pages of what has gone have each eviction once, but none that was cancelled or has no key")
  func gonePages() {
    var ring = Ring()
    for number in 1...400 as ClosedRange<UInt32> {
      let key = Bytes("\(number % 2)/\(number)")
      let event = ChronicleRecord.Event.evicted(
        .expired, generation: 1, sequence: UInt64(number), CompactSize(1), idleSeconds: 1)
      let note = number > 10 ? ChronicleRecord.Note(key, cause: nil) : nil
      ring.pages.append(ChronicleRecord(KeyMark.stableHash(key), at: number, event, note: note))
    }
    append(&ring, "0/12", 401, .revived(generation: 2))
    var query = GonePage.Query(prefix: "0/", limit: 7)
    var sequences: [UInt64] = []
    for _ in 0..<100 {
      var page = GonePage(query, oldestSeconds: 0, nowSeconds: 500)
      _ = ring.readable.reversed().allSatisfy { page.add($0) }
      sequences += page.items.map(\.end.sequence)
      guard let next = page.next else {
        #expect(page.sinceSeconds == 10)
        break
      }
      query.before = next
    }
    let expected: [UInt64] = Array(stride(from: 400, through: 14, by: -2))
    #expect(sequences == expected)
  }

  // MARK: Stories

  private func story(_ ring: Ring, _ key: Bytes, _ present: EntryStory.Present? = nil) -> EntryStory {
    EntryStory(present, ring.search(key), referrers: [])
  }

  private func append(_ ring: inout Ring, _ key: Bytes, _ seconds: UInt32, _ event: ChronicleRecord.Event) {
    ring.pages.append(ChronicleRecord(KeyMark.stableHash(key), at: seconds, event))
    ring.flush()
  }

  @Test("The story of an entry that has gone says who, when and why")
  func goneEntry() {
    var ring = Ring()
    append(&ring, "k", 1_000, .registered(.syslog, CompactSize(150), key: nil, refs: []))
    append(&ring, "ac/1", 1_001, .registered(.http, CompactSize(9), key: "ac/1", refs: [KeyMark.stableHash("k")]))
    append(&ring, "k", 2_000, .used(.tail))
    append(&ring, "other", 2_500, .evicted(.size, generation: 1, sequence: 4, CompactSize(1), idleSeconds: 1))
    append(&ring, "k", 9_000, .evicted(.expired, generation: 1, sequence: 5, CompactSize(150), idleSeconds: 7_000))
    ring.pages.append(ChronicleRecord(0, at: 9_010, .acknowledged("early", through: 4)))
    ring.pages.append(ChronicleRecord(0, at: 9_020, .acknowledged("janitor", through: 5)))
    ring.pages.append(ChronicleRecord(0, at: 9_030, .acknowledged("janitor", through: 6)))
    ring.flush()
    let story = story(ring, "k")
    #expect(story.state == .gone && story.sizeBytes == 150)
    #expect(story.registered?.at == 1_000_000 && story.registered?.by == .syslog)
    #expect(story.used?.at == 2_000_000 && story.used?.by == .tail)
    #expect(story.end?.reason == .expired && story.end?.sequence == 5)
    #expect(story.acknowledgements.map(\.subscriber) == ["janitor"] && story.acknowledgements[0].at == 9_020_000)
    #expect(story.referrers == ["ac/1"])
    #expect(
      story.sentences(at: 10_000_000, rememberedSince: 0) == [
        "Registered 1970-01-01 00:16:40 UTC, reported by the access log, over syslog.",
        "Last used 1970-01-01 00:33:20 UTC, reported by the access log, from its file.",
        "Evicted 1970-01-01 02:30:00 UTC, because it had not been used for 1 hour 56 minutes.",
        "janitor acknowledged this by 1970-01-01 02:30:20 UTC.", "Referred to by ac/1.",
      ])
  }

  @Test("An entry that came back has a story of both lives, and a cancelled eviction has none")
  func laterLives() {
    var ring = Ring()
    append(&ring, "k", 1_000, .registered(.http, CompactSize(1), key: nil, refs: []))
    append(&ring, "k", 2_000, .evicted(.size, generation: 1, sequence: 5, CompactSize(1), idleSeconds: 10))
    append(&ring, "k", 3_000, .registered(.batch, CompactSize(1), key: nil, refs: []))
    let record = EntryRecord(registeredAtMilliseconds: 3_000_000, ttlMilliseconds: 1_000)
    let present = EntryStory.Present(
      record: record, usedAt: 3_500_000, deadline: 4_000_000, isPinned: false, isHeld: false)
    let back = story(ring, "k", present)
    #expect(back.state == .live && back.cameBackAt == 3_000_000 && back.end?.reason == .size)
    #expect(back.used?.at == 3_500_000 && back.used?.by == .batch)
    append(&ring, "k", 4_000, .evicted(.expired, generation: 1, sequence: 6, CompactSize(1), idleSeconds: 500))
    append(&ring, "k", 4_001, .revived(generation: 2))
    #expect(story(ring, "k", present).end == nil)
  }

  @Test("A key without a story says how far the memory goes")
  func unknownKey() {
    let story = story(Ring(), "never")
    #expect(story.state == .unknown)
    #expect(
      story.sentences(at: 0, rememberedSince: 86_400_000) == [
        "Nothing is known of this key. The cache's history begins at 1970-01-02 00:00:00 UTC."
      ])
  }
}
