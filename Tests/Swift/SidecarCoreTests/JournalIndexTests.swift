import Primitives
import SidecarCore
import Testing

/// Tests what a writer knows about the journal, from its own appends and from the store.
@Suite struct JournalIndexTests {
  private let planner = JournalPlanner(layout: StoreLayout())
  private var index = JournalIndex()

  init() { index.reload(JournalHead(epoch: 1), newStarts: []) }

  private mutating func append(_ count: Int, revisions: [Int64] = []) {
    let candidates = (0..<count).map { number in
      EvictionCandidate(
        entry: EntryName(cache: "c", key: Bytes("k\(number)")),
        record: EntryRecord(registeredAtMilliseconds: 0, ttlMilliseconds: 1), recordRevision: 1, reason: .expired)
    }
    index.note(
      planner.evictions(candidates, after: index.head, appendID: index.head.next).append, revisions: revisions)
  }

  private func sequences(from: UInt64, limit: Int) -> [UInt64]? {
    let lookup = index.lookUp(from: from, limit: limit)
    return lookup.remembered.map { lookup.items(of: $0).map(\.sequence) }
  }

  @Test("Items are read across chunks, from the given position and up to the limit")
  mutating func lookups() {
    for count in [3, 1, 4] { append(count) }
    #expect(index.head.next == 9)
    #expect(sequences(from: 2, limit: 4) == [2, 3, 4, 5])
    #expect(sequences(from: 8, limit: 10) == [8])
    #expect(index.lookUp(from: 2, limit: 4).chunkStarts == [1, 4, 5])
    #expect(sequences(from: 9, limit: 1) == [], "nothing is there yet")
  }

  @Test("The revisions of evictions are known for as long as their items are in memory")
  mutating func revisions() {
    append(2, revisions: [7, 0])
    append(1)
    append(3, revisions: [9, 9, 10])
    #expect(index.revisions(of: Array(1...7)) == [7, 0, 0, 9, 9, 10, 0])
    #expect(index.revisions(of: [6, 1, 4]) == [10, 7, 9], "in any order")
    var head = index.head
    head.first = 4
    index.noteTrim(head)
    #expect(index.revisions(of: Array(1...6)) == [0, 0, 0, 9, 9, 10])
    index.reload(head, newStarts: [4])
    #expect(index.revisions(of: Array(4...6)) == [0, 0, 0])
  }

  @Test("Only complete chunks are removed")
  mutating func trims() {
    for count in [3, 1, 4] { append(count) }
    #expect(index.trimTarget(below: 3) == 1)
    #expect(index.trimTarget(below: 4) == 4)
    #expect(index.trimTarget(below: 100) == 9)
    var head = index.head
    head.first = 4
    index.noteTrim(head)
    #expect(index.lookUp(from: 1, limit: 2).chunkStarts == [4, 5])
    #expect(sequences(from: 1, limit: 2) == [4, 5])
  }

  @Test("Items of another sidecar are read from the store and not cached")
  mutating func reloads() {
    append(3)
    var head = index.head
    #expect(!index.isBehind(head))
    head.next = 9
    head.appendID = 99
    #expect(index.isBehind(head))
    #expect(index.unknown(below: head) == 4..<9)
    index.reload(head, newStarts: [4, 7])
    #expect(index.lookUp(from: 1, limit: 9).chunkStarts == [1, 4, 7])
    #expect(sequences(from: 1, limit: 9) == nil, "they are in the store")
    // A trim beyond the known chunks removes all of them.
    head.first = 20
    head.next = 25
    #expect(index.unknown(below: head) == 20..<25)
    index.reload(head, newStarts: [20])
    #expect(index.lookUp(from: 1, limit: 9).chunkStarts == [20])
  }

  @Test("A change to another journal clears the index")
  mutating func epochs() {
    append(3)
    let other = JournalHead(epoch: 2, next: 3)
    #expect(index.isBehind(other))
    #expect(index.unknown(below: other) == 1..<3)
    index.reload(other, newStarts: [1])
    #expect(index.lookUp(from: 1, limit: 9).chunkStarts == [1])
    #expect(index.head == other)
  }
}
