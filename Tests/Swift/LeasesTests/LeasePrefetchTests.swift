import Leases
import Primitives
import Testing

@Suite struct LeasePrefetchTests {
  /// Large enough to be loaded ahead. Every third lease has ended.
  private static let table: LeaseTable = {
    var table = LeaseTable()
    for id in 1...LeaseID(30_000) { check(table.grant(id, ttlMilliseconds: 1_000, at: .zero)) }
    for id in stride(from: LeaseID(3), through: 30_000, by: 3) { check(table.remove(id)) }
    return table
  }()

  @Test("A search for many leases finds what single searches find", arguments: [0, 1, 2, 64, 65, 1_000])
  func slots(count: Int) {
    // With 0, leases that have ended, and some that never existed.
    let ids = (0..<count).map { LeaseID($0 * 37) }
    var slots = [7]
    Self.table.slots(of: ids, into: &slots)
    let found = slots.map { $0 < 0 ? 0 : Self.table.id(at: $0) }
    #expect(found == ids.map { $0 % 3 == 0 || $0 > 30_000 ? 0 : $0 })
  }

  @Test("A loop that loads ahead is asked for each of its places once")
  func places() {
    var asked: [Int] = []
    var next = 5
    while next < 200 {
      next = Self.table.prefetch(next..<200) { place in
        asked.append(place)
        return LeaseID(place)
      }
    }
    #expect(next == 200)
    #expect(asked == Array(5..<200))
  }
}
