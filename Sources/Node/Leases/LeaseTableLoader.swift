import Primitives

/// Builds a lease table from leases in rising order of their IDs. The records are stored first, then the index is built in
/// loops that let many cache misses overlap. Leases are placed in the wheels all at once.
package struct LeaseTableLoader: Sendable {
  private var table = LeaseTable()
  private let clock: LeaseClock
  private var previous: LeaseID?

  package init(at clock: LeaseClock) { self.clock = clock }

  package var count: Int { table.records.count }

  package mutating func add(
    _ id: LeaseID, ttlMilliseconds: Int64, deadlineMilliseconds: Int64
  ) throws(DecodingFailure) {
    if let previous, id <= previous { throw .malformed(offset: 0, "lease IDs that are not in ascending order") }
    guard id != 0, ttlMilliseconds > 0, table.records.count < Slot.limit else {
      throw .malformed(offset: 0, "invalid lease: its ID is 0, or its TTL is out of range")
    }
    previous = id
    table.records.append(
      LeaseEntry(
        id: id, deadlineMilliseconds: deadlineMilliseconds, ttlMilliseconds: ttlMilliseconds, next: Slot.none,
        previous: Slot.none))
  }

  package consuming func finish() -> LeaseTable {
    var leases = finishIndex()
    return leases.finish()
  }

  /// Builds the index, so that leases can be found before all of them are placed in the wheels.
  package consuming func finishIndex() -> UnplacedLeases { UnplacedLeases(table, at: clock) }
}

/// A lease table whose leases need not be in the wheels yet. They are in the order of their IDs, in blocks that fit into
/// the processor's cache.
package struct UnplacedLeases: Sendable {
  private var table: LeaseTable
  private var arePlaced = false
  package let blocks: LeaseBlocks

  /// Every record must hold a lease.
  fileprivate init(_ table: consuming LeaseTable, at clock: LeaseClock) {
    self.table = table
    self.table.wheel.jump(to: clock)
    self.table.keptWheel.jump(to: clock)
    self.table.count = self.table.records.count
    self.table.index = LeaseIDIndex(of: self.table.records)
    blocks = LeaseBlocks(self.table.records.chunks)
  }

  /// See `LeaseTable.keep`.
  package mutating func keep(at slot: Int) {
    if arePlaced { return table.keep(at: slot) }
    guard !table.records[slot].isKept else { return }
    table.records[slot].isKept = true
    table.keptCount += 1
  }

  /// The slots of leases that are all in this block if they exist; -1 for unknown ones.
  package func slots(of ids: [LeaseID], inBlock block: Int) -> [Int] {
    // The search reads the IDs many times. Here they are close together, unlike in the records.
    let known = table.records.chunks[block].withUnsafeBufferPointer { records in
      RisingIDs(count: records.count) { records[$0].id }
    }
    let start = block * ChunkedArray<LeaseEntry>.chunkCapacity
    var slots = known.places(notAbove: ids)
    for position in ids.indices {
      let place = slots[position]
      slots[position] = known[place] == ids[position] ? start + place : -1
    }
    return slots
  }

  /// Places all leases in the wheels, if they are not there yet. A lease that is kept only after that has to move, which
  /// takes longer.
  package mutating func place() {
    guard !arePlaced else { return }
    arePlaced = true
    DeadlineWheel.place(&table.records, in: &table.wheel, kept: &table.keptWheel)
  }

  /// Returns the table with all leases in the wheels. Call it once.
  package mutating func finish() -> LeaseTable {
    place()
    // Taken out of `self`, so that its storage is not shared and copied.
    var finished = LeaseTable()
    swap(&finished, &table)
    return finished
  }
}

/// The blocks of a table whose leases are in the order of their IDs.
package struct LeaseBlocks: Sendable {
  private let firstIDs: RisingIDs

  fileprivate init(_ blocks: [[LeaseEntry]]) { firstIDs = RisingIDs(count: blocks.count) { blocks[$0][0].id } }

  package var count: Int { firstIDs.count }

  /// For each lease, the block in which it is if it exists. There must be a block.
  package func blocks(of ids: [LeaseID]) -> [Int] { firstIDs.places(notAbove: ids) }
}
