import Keyspace
import Leases
import Primitives

/// The half of a state that is being loaded which has the leases: first all leases, then the keys that are attached to
/// them, in any order. Another thread than that of the keys can build it.
///
/// Keys come in an order that has nothing to do with that of their leases. One by one, each would miss the processor's
/// cache several times. So they wait until a block of neighbouring leases has many, which are then attached together.
package struct LeaseHalf: Sendable {
  private let clock: LeaseClock
  /// Whether keys may decide in which wheel their leases are.
  private let mayKeepLeases: Bool
  private var loader: LeaseTableLoader
  /// Set after the last lease was added.
  private var table: UnplacedLeases?
  /// Set after the last key was attached.
  private var placed: LeaseTable?
  private var attachments = LeaseAttachments()

  private var blocks: LeaseBlocks?
  private var waiting = WaitingKeys()

  /// - Parameter mayKeepLeases: whether there may be lasting keys.
  package init(at clock: LeaseClock, mayKeepLeases: Bool) {
    self.clock = clock
    self.mayKeepLeases = mayKeepLeases
    loader = LeaseTableLoader(at: clock)
  }

  /// Leases must come in rising order of IDs.
  package mutating func add(
    id: LeaseID, ttlMilliseconds: Int64, deadlineMilliseconds: Int64
  ) throws(DecodingFailure) {
    guard blocks == nil else { throw .malformed(offset: 0, "a lease after the versions") }
    try loader.add(id, ttlMilliseconds: ttlMilliseconds, deadlineMilliseconds: deadlineMilliseconds)
  }

  /// Builds the table when all leases have been added.
  package mutating func completeLeases() {
    guard blocks == nil else { return }
    buildTable()
    // Now, while the other thread still reads keys.
    if !mayKeepLeases { table?.place() }
  }

  private mutating func buildTable() {
    // Swapped out of `self`, so that its storage is not shared and copied.
    var loader = LeaseTableLoader(at: clock)
    swap(&loader, &self.loader)
    attachments = LeaseAttachments(slotCount: loader.count)
    let table = loader.finishIndex()
    waiting = WaitingKeys(blockCount: table.blocks.count)
    blocks = table.blocks
    self.table = table
  }

  /// Takes the keys out of the array.
  package mutating func attach(_ keys: inout [KeyspaceLoader.Attachment]) throws(DecodingFailure) {
    completeLeases()
    guard let blocks, !keys.isEmpty else { return }
    precondition(placed == nil, "a key after the last one")
    let leases = keys.withUnsafeBufferPointer { WaitingKeys.leases(of: $0) }
    guard blocks.count > 0 else { throw Self.refusal(of: leases[0]) }
    let homes = blocks.blocks(of: leases)
    var next = 0
    while let block = waiting.take(&keys, for: homes, from: &next) { try attachWaiting(in: block) }
    keys = []
  }

  private mutating func attachWaiting(in block: Int) throws(DecodingFailure) {
    let leases = waiting.leases(in: block)
    guard !leases.isEmpty, let slots = table?.slots(of: leases, inBlock: block) else { return }
    if let unknown = slots.firstIndex(of: -1) { throw Self.refusal(of: leases[unknown]) }
    waiting.empty(block) { keys in
      for position in keys.indices where keys[position].isLasting { table?.keep(at: slots[position]) }
      attachments.attach(keys, at: slots)
    }
  }

  private static func refusal(of lease: LeaseID) -> DecodingFailure {
    .malformed(offset: 0, "a key on lease \(lease), which does not exist")
  }

  /// Attaches the waiting keys and places the leases in the wheels. Call it after the last key.
  package mutating func complete() throws(DecodingFailure) {
    completeLeases()
    for block in 0..<waiting.blockCount { try attachWaiting(in: block) }
    waiting = WaitingKeys()
    if let table = table?.finish() { placed = table }
    table = nil
  }

  /// Call it once.
  mutating func finish() throws(DecodingFailure) -> (LeaseTable, LeaseAttachments) {
    try complete()
    guard let leases = placed.take() else { preconditionFailure("leases that have been taken already") }
    return (leases, attachments)
  }
}
