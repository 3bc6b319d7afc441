import Keyspace
import Primitives
import SidecarCore
import Testing

@Suite struct SharedLeaseTests {
  private func terms(ttl: Int64, window: Int64, jitter: Int64 = 0) -> EntryLease {
    EntryLease(id: 0, ttlMilliseconds: ttl + window + jitter, windowMilliseconds: window)
  }

  @Test("A deadline is late by at most the window, and covers hits for half of it")
  func deadlines() {
    for (ttl, window) in [(604_800_000, 3_600_000), (10_000, 1_000), (8_000, 4_000), (2_000, 1_000)] as [(Int64, Int64)]
    {
      let terms = terms(ttl: ttl, window: window)
      var generator = SeededGenerator(seed: UInt64(ttl))
      for _ in 0..<1_000 {
        let clock = Int64.random(in: 0...1_000_000_000, using: &generator)
        let time = SharedLease.deadline(of: terms, at: clock) - clock
        let fresh = SharedLease.freshMilliseconds(of: terms, at: clock)
        #expect(time >= ttl + fresh, "what is covered until then has its whole TTL")
        #expect(time <= ttl + window)
        #expect(fresh >= window / 2 && fresh <= window)
      }
    }
  }

  @Test("An adopted entry that is due gets a deadline that is near, and never past")
  func adopted() {
    for granted in [10_000, 600_000, 3_600_000] as [Int64] {
      let terms = EntryLease(id: 1, ttlMilliseconds: granted, windowMilliseconds: 3_600_000)
      for clock in stride(from: Int64(0), to: 3_600_000, by: 7_001) {
        #expect((10_000..<10_500).contains(SharedLease.deadline(of: terms, at: clock) - clock))
      }
    }
  }

  @Test("Without a window, a deadline is late by at most one grid step")
  func grid() {
    let terms = terms(ttl: 1_000, window: 0)
    for clock in Int64(0)..<2_000 {
      let time = SharedLease.deadline(of: terms, at: clock) - clock
      #expect(time >= 1_000 && time < 1_500)
      #expect(SharedLease.freshMilliseconds(of: terms, at: clock) == 0)
    }
  }

  @Test("An entry is written once per window and once more, however often it is hit")
  func writes() {
    let (ttl, window): (Int64, Int64) = (80_000, 10_000)
    let terms = terms(ttl: ttl, window: window)
    for seed in UInt64(0)..<50 {
      var generator = SeededGenerator(seed: seed)
      var now = Int64.random(in: 0...100_000, using: &generator)
      let end = now + ttl
      var freshUntil = Int64.min
      var writes: Int64 = 0
      while now < end {
        if now > freshUntil {
          writes += 1
          freshUntil = now + SharedLease.freshMilliseconds(of: terms, at: now)
        }
        now += Int64.random(in: 1...(seed % 2 == 0 ? 50 : 9_000), using: &generator)
      }
      #expect(writes <= (ttl + window - 1) / window + 1)
    }
  }

  @Test("A million entries need three thousand leases")
  func leases() {
    var book = SharedLeaseBook()
    var generator = SeededGenerator(seed: 7)
    var leases = 0
    let ttl: Int64 = 604_800_000
    // The entries arrive within a day, with a quarter of jitter.
    for number in 0..<1_000_000 {
      let now = Int64(number) * 86
      let jitter = Int64.random(in: 0...ttl / 4, using: &generator)
      let terms = terms(ttl: ttl, window: 3_600_000, jitter: jitter)
      while case .nowhere(let deadline, let seconds) = book.place(terms, clock: now, now: now) {
        leases += 1
        book.add(LeaseID(leases), deadline: deadline, seconds: seconds, issuedAt: now)
      }
    }
    #expect(book.markerCount == 1_000_000)
    #expect(leases <= 3_000, "it is \(leases)")
    #expect(book.takeEmptied().isEmpty)
  }

  @Test("A lease that would end too early is not used")
  func shortLease() {
    var book = SharedLeaseBook()
    let terms = terms(ttl: 10_000, window: 1_000)
    guard case .nowhere(let deadline, let seconds) = book.place(terms, clock: 0, now: 0) else {
      Issue.record("there is none")
      return
    }
    book.add(1, deadline: deadline, seconds: seconds, issuedAt: 0)
    guard case .under(1, deadline, _) = book.place(terms, clock: 0, now: 10) else {
      Issue.record("it is there")
      return
    }
    // The store clock has stood still for five seconds, but the lease has not.
    guard case .nowhere(deadline, _) = book.place(terms, clock: 0, now: 5_000) else {
      Issue.record("its lease has \(seconds - 5) s left for a marker that needs \(deadline) ms")
      return
    }
  }

  @Test("An empty lease is revoked")
  func emptyLease() {
    var book = SharedLeaseBook()
    let terms = terms(ttl: 10_000, window: 1_000)
    guard case .nowhere(let deadline, let seconds) = book.place(terms, clock: 0, now: 0) else { return }
    book.add(1, deadline: deadline, seconds: seconds, issuedAt: 0)
    for _ in 0..<3 { _ = book.place(terms, clock: 0, now: 0) }
    for _ in 0..<3 { book.left(1) }
    #expect(book.takeEmptied().isEmpty, "it is still open")
    _ = book.place(terms, clock: 0, now: 0)
    book.retire(clock: deadline, now: 1_000)
    #expect(book.takeEmptied().isEmpty)
    book.left(1)
    #expect(book.takeEmptied() == [1])
    #expect(book.leaseCount == 0)
  }

  @Test("Markers on nearly empty leases are counted and merged")
  func merging() {
    var book = SharedLeaseBook()
    let terms = terms(ttl: 600_000, window: 10_000)
    var leases: LeaseID = 0
    for _ in 0..<(3 * SharedLease.maxMarkers) {
      while case .nowhere(let deadline, let seconds) = book.place(terms, clock: 0, now: 0) {
        leases += 1
        book.add(leases, deadline: deadline, seconds: seconds, issuedAt: 0)
      }
    }
    #expect(leases == 3)
    #expect(book.uncounted(at: 60_000, limit: 10).isEmpty, "a late request may still come")
    #expect(book.uncounted(at: 120_000, limit: 10) == [1, 2], "the third is open")
    book.count(1, markers: 300, at: 120_000)
    #expect(book.scattered().isEmpty, "one alone is nothing to be put together")
    book.count(2, markers: 200, at: 120_000)
    #expect(book.scattered() == [[1, 2]])
    #expect(book.uncounted(at: 130_000, limit: 10).isEmpty)
    // The markers move to another lease.
    let deadline = SharedLease.deadline(of: terms, at: 0)
    guard case .nowhere(deadline, let seconds) = book.place(deadline, clock: 130_000, now: 130_000) else {
      Issue.record("the third is full")
      return
    }
    book.add(4, deadline: deadline, seconds: seconds, issuedAt: 130_000)
    for lease in [LeaseID](repeating: 1, count: 300) + [LeaseID](repeating: 2, count: 200) {
      guard case .under(4, deadline, _) = book.place(deadline, clock: 130_000, now: 130_000) else {
        Issue.record("there is room")
        return
      }
      book.left(lease)
    }
    #expect(book.takeEmptied().sorted() == [1, 2])
    #expect(book.leaseCount == 2)
  }

  @Test("Only leases that are due are listed")
  func due() {
    var board = SharedLeaseBoard()
    board.learn(1, deadline: 100)
    board.learn(2, deadline: 50)
    board.learn(3, deadline: 200)
    #expect(board.due(reached: 100) == [2, 1])
    board.forget(2)
    #expect(board.due(reached: 150) == [1])
    #expect(board.deadline(of: 2) == 50, "the watch on markers may still need it")
    #expect(board.deadline(of: 4) == nil)
  }

  @Test("Deleted markers are told with the lease whose end has deleted them")
  func endedMarkers() {
    let layout = StoreLayout()
    func deletion(_ key: Bytes, _ revision: Int64) -> KeyspaceEvent {
      let record = KeyRecord(key: key, value: "", createRevision: 0, modRevision: revision, version: 0)
      return KeyspaceEvent(kind: .delete(.leaseExpired), record: record, previous: nil)
    }
    let (first, second) = (EntryName(cache: "c", key: "a"), EntryName(cache: "c", key: "b"))
    let markers = layout.endedMarkers(in: [
      deletion(layout.marker(first), 7), deletion(layout.sharedLease(77), 8), deletion(layout.marker(first), 8),
      deletion(layout.journalChunk(firstSequence: 1), 9), deletion(layout.marker(second), 8),
    ])
    #expect(markers.map(\.record.key) == [first, first, second].map { layout.marker($0) })
    #expect(markers.map(\.previousLease) == [0, 77, 77])
  }
}
