import Keyspace
import Primitives
import SidecarCore
import Testing

@Suite struct EntryCodecTests {
  private func someRecord(_ random: inout SeededGenerator) -> EntryRecord {
    var record = EntryRecord(
      generation: UInt64.random(in: 1...(1 << 40), using: &random),
      sizeBytes: .random(in: 0...Int64.max, using: &random),
      refs: (0..<Int.random(in: 0...3, using: &random)).map { Bytes("ref-\($0)") },
      labels: Bool.random(using: &random) ? ["a": "b", "ä": "ö"] : [:],
      registeredAtMilliseconds: .random(in: 0...(1 << 45), using: &random),
      ttlMilliseconds: .random(in: 1_000...(1 << 40), using: &random))
    if Bool.random(using: &random) {
      record.state = .evicting(sequence: .random(in: 1...(1 << 50), using: &random), reason: .cascade)
    }
    if record.state != .live { record.evictedAtMilliseconds = .random(in: 0...(1 << 45), using: &random) }
    record.acknowledged = Bool.random(using: &random)
    record.hasOwnTTL = Bool.random(using: &random)
    return record
  }

  private let notices: [JournalItem] = [
    .notice(.pipelineCancel(id: "build-812", by: "ada", note: "wrong branch")),
    .notice(.service(name: "master", id: "a/b", isUp: true)),
    .notice(.confirmTimeout(id: "deploy-17", afterMilliseconds: 1_800_000)),
    .notice(.confirmResolved(id: "deploy-17", decision: .rejected, by: "", note: "ü")),
  ]

  private func someConfirmation(_ state: ManualConfirmation.State) -> ManualConfirmation {
    var confirmation = ManualConfirmation(state: state, timeoutMilliseconds: 1_000, openedAtMilliseconds: 5)
    confirmation.by = "ada"
    return confirmation
  }

  @Test("Confirmations and policy overrides decode to their values")
  func confirmations() throws {
    for state in [.open, .timedOut, .decided(.approved), .decided(.rejected)] as [ManualConfirmation.State] {
      let confirmation = someConfirmation(state)
      #expect(try ManualConfirmation(decoding: confirmation.encoded()) == confirmation)
    }
    let overrides = PolicyOverrides(["ttl": "1h", "rules": "a;pin"])
    #expect(try PolicyOverrides(decoding: overrides.encoded()) == overrides)
  }

  /// Version 1 does not record whether the TTL is the entry's own.
  @Test("Records of version 1 can be read")
  func version1() throws {
    var writer = ByteWriter(reserving: 32)
    writer.writeByte(1)
    writer.writeByte(0)
    writer.writeVarint(3)
    for number in [7, 8, 9_000] as [Int64] { writer.writeSigned(number) }
    writer.writeBool(false)
    writer.writeCount(0)
    writer.writeCount(0)
    let record = try EntryRecord(decoding: Bytes(writer.bytes))
    #expect(record.generation == 3 && record.ttlMilliseconds == 9_000 && record.hasOwnTTL)
  }

  /// The first byte encodes the kind of a marker. Kinds 1 to 4 are not holds.
  @Test("Markers of every kind decode to their values")
  func markers() throws {
    var version: UInt8 = 1
    for isHold in [false, true] {
      for idle in [0, 77] as [Int64] {
        for deadline in [nil, 1 << 42] as [Int64?] {
          let marker = EntryMarker(
            generation: 3, grantedMilliseconds: 9, idleMilliseconds: idle, isHold: isHold,
            deadlineMilliseconds: deadline)
          let bytes = marker.encoded()
          #expect(bytes.array.first == version)
          #expect(try EntryMarker(decoding: bytes) == marker)
          version += 1
        }
      }
    }
    #expect(throws: DecodingFailure.self) { try EntryMarker(decoding: Bytes([version, 3, 18])) }
  }

  @Test("Everything stored decodes to its value")
  func records() throws {
    var random = SeededGenerator(seed: 1)
    for number in 0..<300 {
      let record = someRecord(&random)
      #expect(try EntryRecord(decoding: record.encoded()) == record)
      let marker = EntryMarker(generation: record.generation, grantedMilliseconds: record.ttlMilliseconds)
      #expect(try EntryMarker(decoding: marker.encoded()) == marker)
      let head = JournalHead(epoch: random.next(upperBound: UInt32.max), next: 50, first: 7, appendID: random.next())
      #expect(try JournalHead(decoding: head.encoded()) == head)
      let chunk = JournalChunk(
        firstSequence: UInt64(number),
        items: [
          .evict(
            EntryName(cache: "c", key: [0, 255, 1]), generation: 3, reason: .size, sizeBytes: 4, idleMilliseconds: 5,
            registeredAtMilliseconds: 6, lastUseMilliseconds: 7),
          .cancel(EntryName(cache: "d", key: "k"), of: 8, generation: 9),
        ] + notices)
      #expect(try JournalChunk(decoding: chunk.encoded()) == chunk)
    }
  }

  /// Decoders do not crash on any input: random bytes, and valid ones with flipped, cut and inserted bytes.
  @Test("No input crashes a decoder")
  func anyInput() {
    var random = SeededGenerator(seed: 2)
    let seeds: [[UInt8]] = [
      someRecord(&random).encoded().array,
      someRecord(&random).encoded(with: EntryMarker(generation: 1, grantedMilliseconds: 2, idleMilliseconds: 3)).array,
      EntryMarker(generation: 1, grantedMilliseconds: 2).encoded().array,
      JournalHead(epoch: 1, next: 9, first: 3).encoded().array,
      JournalChunk(firstSequence: 1, items: [.cancel(EntryName(cache: "d", key: "k"), of: 8, generation: 9)]).encoded()
        .array,
      JournalChunk(firstSequence: 1, items: notices).encoded().array,
      someConfirmation(.decided(.approved)).encoded().array, PolicyOverrides(["ttl": "1h"]).encoded().array,
    ]
    for _ in 0..<20_000 {
      var bytes = seeds.randomElement(using: &random)!
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        switch Int.random(in: 0...2, using: &random) {
        case 0 where !bytes.isEmpty:
          bytes[Int.random(in: bytes.indices, using: &random)] = UInt8(truncatingIfNeeded: random.next())
        case 1 where !bytes.isEmpty: bytes.removeLast(Int.random(in: 1...bytes.count, using: &random))
        default:
          bytes.insert(
            UInt8(truncatingIfNeeded: random.next()), at: Int.random(in: 0...bytes.count, using: &random))
        }
      }
      _ = try? EntryRecord(decoding: Bytes(bytes))
      _ = try? ManualConfirmation(decoding: Bytes(bytes))
      _ = try? PolicyOverrides(decoding: Bytes(bytes))
      _ = try? EntryMarker(decoding: Bytes(bytes))
      _ = try? JournalHead(decoding: Bytes(bytes))
      _ = try? JournalChunk(decoding: Bytes(bytes))
    }
  }

  @Test("Keys are percent-encoded or in base64")
  func keys() throws {
    #expect(try KeyEncoding.key(fromPath: "cas/ab%20c%25") == "cas/ab c%")
    #expect(try KeyEncoding.key(fromBase64: "_-8") == [0xff, 0xef])
    #expect(throws: KeyEncoding.Problem.badPercentEncoding) { try KeyEncoding.key(fromPath: "a%2") }
    #expect(throws: KeyEncoding.Problem.notUTF8) { try KeyEncoding.key(fromPath: "%ff") }
    #expect(throws: KeyEncoding.Problem.empty) { try KeyEncoding.key(fromPath: "") }
    #expect(throws: KeyEncoding.Problem.badBase64) { try KeyEncoding.key(fromBase64: "!") }
    #expect(throws: KeyEncoding.Problem.tooLong) {
      try KeyEncoding.key(fromPath: Substring(String(repeating: "x", count: 1_025)))
    }
  }

  @Test("The scan finds live records without a marker")
  func owedScan() throws {
    let layout = StoreLayout()
    var scan = OwedScan(layout: layout)
    var dead = EntryRecord(registeredAtMilliseconds: 0, ttlMilliseconds: 1_000)
    dead.state = .evicting(sequence: 1, reason: .expired)
    let live = EntryRecord(sizeBytes: 5, registeredAtMilliseconds: 0, ttlMilliseconds: 1_000)
    func stored(_ key: Bytes, _ record: EntryRecord) -> KeyRecord {
      KeyRecord(
        key: layout.record(EntryName(cache: "c", key: key)), value: record.encoded(), createRevision: 1, modRevision: 3,
        version: 1)
    }
    let records = [stored("a", live), stored("b", live), stored("b2", dead), stored("c", live)]
    let markers: [Bytes] = ["a", "a2", "c"].map { layout.marker(EntryName(cache: "c", key: $0)) }
    scan.add(records: records, markerKeys: markers)
    #expect(scan.owed.map(\.entry.key) == ["b"])
    #expect(scan.totals["c"]?.liveEntries == 3)
    #expect(scan.totals["c"]?.liveBytes == 15)
    #expect(scan.totals["c"]?.evictingEntries == 1)
  }

  @Test("Totals include each change during a count once")
  func countedChanges() {
    var book = TotalsBook()
    let record = EntryRecord(sizeBytes: 1, registeredAtMilliseconds: 0, ttlMilliseconds: 1_000)
    book.beginCount()
    book.note(cache: "c", before: nil, after: record, revision: 4)
    book.note(cache: "c", before: nil, after: record, revision: 6)
    var counted = CacheTotals()
    counted.liveEntries = 10
    counted.liveBytes = 10
    book.finishCount(["c": counted], at: 5)
    #expect(book.totals["c"]?.liveEntries == 11)
    book.note(cache: "c", before: record, after: nil, revision: 7)
    #expect(book.totals["c"]?.liveEntries == 10)
    book.note(cache: "c", before: record, after: nil, revision: 5)
    #expect(book.totals["c"]?.liveEntries == 10, "told late, and counted already")
  }

  @Test("Totals include evictions of several caches and revisions")
  func countedEvictions() {
    var book = TotalsBook()
    func candidate(_ cache: String, _ size: Int64) -> EvictionCandidate {
      EvictionCandidate(
        entry: EntryName(cache: cache, key: "k"),
        record: EntryRecord(sizeBytes: size, registeredAtMilliseconds: 0, ttlMilliseconds: 1_000), recordRevision: 1,
        reason: .expired)
    }
    book.beginCount()
    book.noteEvicted(
      [candidate("a", 1), candidate("a", 2), candidate("a", 4), candidate("b", 8), candidate("a", 16)],
      [4, 4, nil, 4, 6])
    #expect(book.totals["a"]?.liveEntries == -3 && book.totals["a"]?.evictingBytes == 19)
    #expect(book.totals["b"]?.liveBytes == -8 && book.totals["b"]?.evictingEntries == 1)
    var counted = CacheTotals()
    counted.liveEntries = 10
    book.finishCount(["a": counted], at: 5)
    #expect(book.totals["a"]?.liveEntries == 9, "the count includes what was committed before it")
  }

  @Test("Overlapping counts miss no change")
  func overlappingCounts() {
    var book = TotalsBook()
    let record = EntryRecord(sizeBytes: 1, registeredAtMilliseconds: 0, ttlMilliseconds: 1_000)
    func counted(_ entries: Int64) -> [String: CacheTotals] {
      var totals = CacheTotals()
      totals.liveEntries = entries
      return ["c": totals]
    }
    book.beginCount()
    book.note(cache: "c", before: nil, after: record, revision: 11)
    book.beginCount()
    book.note(cache: "c", before: nil, after: record, revision: 13)
    // The count that began last ends first.
    book.finishCount(counted(6), at: 12)
    #expect(book.totals["c"]?.liveEntries == 7)
    book.note(cache: "c", before: nil, after: record, revision: 14)
    book.finishCount(counted(5), at: 10)
    #expect(book.totals["c"]?.liveEntries == 8)
  }
}

extension SeededGenerator {
  fileprivate mutating func next(upperBound: UInt32) -> UInt32 { UInt32.random(in: 0..<upperBound, using: &self) }
}
