import Leases
import Primitives
import ShortForm
import Testing

/// Leases that stay when they are due, beside others that end by themselves.
@Suite("Kept leases")
struct KeptLeaseTests {
  private static func at(_ milliseconds: Int64) -> LeaseClock { LeaseClock(milliseconds: milliseconds) }

  private static func table(_ kept: [LeaseID: Int64], others: [LeaseID: Int64] = [:]) throws -> LeaseTable {
    var table = LeaseTable()
    for (id, ttl) in kept.merging(others, uniquingKeysWith: { $1 }) {
      check(table.grant(id, ttlMilliseconds: ttl, at: .zero))
    }
    for id in kept.keys { table.keep(at: try #require(table.slot(of: id))) }
    #expect(table.violation == nil)
    return table
  }

  @Test("are not in the way of leases that end by themselves")
  func apart() throws {
    let table = try Self.table([1: 100, 2: 200], others: [3: 150, 4: 500])
    #expect(table.due(at: Self.at(1_000), limit: 10) == [3, 4])
    #expect(table.dueKept(before: Self.at(1_000), limit: 10).map(\.id) == [1, 2])
    #expect(table.nextDeadline == Self.at(150))
    #expect(table.keptCount == 2)
  }

  @Test("can be left out of those that are due, and then do not count towards the limit")
  func besides() throws {
    let table = try Self.table([1: 100, 2: 200, 3: 300])
    #expect(table.dueKept(before: Self.at(1_000), limit: 2, besides: [1]).map(\.id) == [2, 3])
    #expect(table.dueKept(before: Self.at(1_000), limit: 2, besides: [1, 2, 3]).isEmpty)
  }

  @Test("are due when their deadline lies before the clock, not at it")
  func strictly() throws {
    let table = try Self.table([1: 100])
    #expect(table.dueKept(before: Self.at(100), limit: 10).isEmpty)
    let due = table.dueKept(before: Self.at(101), limit: 10)
    #expect(due.map(\.id) == [1] && due.map(\.deadline) == [Self.at(100)])
    #expect(table.nextKeptDeadline(from: Self.at(100)) == Self.at(100))
    #expect(table.nextKeptDeadline(from: Self.at(101)) == nil)
  }

  @Test("keep their TTL and deadline, and end by themselves when they are no longer kept")
  func released() throws {
    var table = try Self.table([1: 100])
    #expect(table.grantedTTLMilliseconds(of: 1) == 100)
    #expect(table.renew(1, at: Self.at(50)) == 100)
    let slot = try #require(table.slot(of: 1))
    table.stopKeeping(at: slot)
    table.stopKeeping(at: slot)
    #expect(table.violation == nil && table.keptCount == 0)
    #expect(table.due(at: Self.at(150), limit: 1) == [1])
    #expect(table.dueKept(before: Self.at(900), limit: 1).isEmpty)
  }

  /// Compares with all leases in a dictionary, while the clock advances, stands and jumps.
  @Test("are found whatever happened to them", .long, arguments: 0..<8 as Range<UInt64>)
  func model(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    var table = LeaseTable()
    var model: [LeaseID: (deadline: Int64, ttl: Int64, isKept: Bool)] = [:]
    var clock: Int64 = 0
    for _ in 0..<4_000 {
      if Int.random(in: 0..<4, using: &random) == 0 { clock += Int64.random(in: 0...900, using: &random) }
      if Int.random(in: 0..<500, using: &random) == 0 { clock += 9_000_000 }
      let (now, id) = (Self.at(clock), LeaseID.random(in: 1...200, using: &random))
      switch Int.random(in: 0..<7, using: &random) {
      case 0, 1:
        let ttl = Int64.random(in: 1...(Bool.random(using: &random) ? 3_000 : 20_000_000), using: &random)
        if table.grant(id, ttlMilliseconds: ttl, at: now) { model[id] = (clock + ttl, ttl, false) }
      case 2:
        if let known = model[id] {
          check(table.renew(id, at: now) == known.ttl)
          model[id]?.deadline = clock + known.ttl
        }
      case 3: check(table.remove(id) == (model.removeValue(forKey: id) != nil))
      case 4, 5:
        guard let slot = table.slot(of: id) else { continue }
        let isKept = Bool.random(using: &random)
        if isKept { table.keep(at: slot) } else { table.stopKeeping(at: slot) }
        model[id]?.isKept = isKept
      default: table.advance(to: now)
      }
      let due = model.filter { $0.value.isKept && $0.value.deadline < clock }
        .sorted { ($0.value.deadline, $0.key) < ($1.value.deadline, $1.key) }
      #expect(table.dueKept(before: now, limit: .max).map(\.id) == due.map(\.key))
      #expect(due.isEmpty || table.mayHaveDueKept(before: now))
      let next = model.values.filter { $0.isKept && $0.deadline >= clock }.map(\.deadline).min()
      let bound = table.nextKeptDeadline(from: now)
      #expect((bound == nil) == (next == nil))
      if let bound, let next { #expect((clock...next).contains(bound.milliseconds)) }
    }
    #expect(table.violation == nil)
  }

  /// Otherwise each look at the due leases would visit all of them, until the wheel has turned from zero to today.
  @Test("are not taken for due after a snapshot of an old cluster")
  func snapshot() throws {
    let clock = Self.at(30 * 24 * 3_600_000)
    let deadline = clock.advanced(byMilliseconds: 3_600_000)
    var table = LeaseTable()
    for id in 1...300 as ClosedRange<LeaseID> {
      check(table.restore(id, ttlMilliseconds: 3_600_000, deadline: deadline, at: clock))
    }
    for slot in 0..<300 { table.keep(at: slot) }
    #expect(!table.mayHaveDueKept(before: clock))
    let next = try #require(table.nextKeptDeadline(from: clock))
    #expect((clock.advanced(byMilliseconds: 3_000_000)...deadline).contains(next))
    #expect(table.dueKept(before: deadline.advanced(byMilliseconds: 1), limit: .max).count == 300)
    #expect(table.violation == nil)
  }

  @Test("are placed by the loader where later changes find them", arguments: [false, true])
  func loader(isLate: Bool) throws {
    var loader = LeaseTableLoader(at: Self.at(1_000))
    for id in 1...4 as ClosedRange<LeaseID> {
      try loader.add(id, ttlMilliseconds: 500, deadlineMilliseconds: 700 + id * 100)
    }
    var unplaced = loader.finishIndex()
    #expect(unplaced.blocks.count == 1)
    if isLate { unplaced.place() }
    for slot in unplaced.slots(of: [1, 4, 4], inBlock: 0) { unplaced.keep(at: slot) }
    let table = unplaced.finish()
    #expect(table.violation == nil && table.keptCount == 2)
    #expect(table.dueKept(before: Self.at(1_000), limit: 9).map(\.id) == [1])
    #expect(table.due(at: Self.at(1_000), limit: 9) == [2, 3])
  }
}
