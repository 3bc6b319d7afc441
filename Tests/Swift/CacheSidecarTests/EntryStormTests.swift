import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore
import TestSupport
import Testing

/// Hits, uploads, deletions, acknowledgements, expiries and restarts on few keys, at the same time, in random order.
@Suite(.timeLimit(.minutes(10))) struct EntryStormTests {
  private static let keys = (0..<25).map { Bytes("k\($0)") }
  private static let ttl: Int64 = 10_000

  @Test("The guarantees hold under random load and faults", arguments: 0..<6, [EntryForm.single, .pair])
  func guarantees(seed: Int, form: EntryForm) async throws {
    var random = SeededGenerator(seed: UInt64(seed))
    var fixture = try await EntryFixture(node: VirtualNode(form))
    var lastAccepted: [Bytes: Int64] = [:]
    var checked: UInt64 = 0
    for round in 0..<30 {
      let before = lastAccepted
      let running = Task { [fixture] in await fixture.sidecar.run() }
      try await storm(fixture, &random, &lastAccepted)
      try await checkTotals(fixture)
      fixture.node.advance(milliseconds: .random(in: 0...6_000, using: &random))
      if round % 7 == 3 { fixture.node.breakWatches() }
      try await fixture.sidecar.scan()
      running.cancel()
      await running.value
      checked = try await check(fixture, from: checked, lastAccepted: before)
      if round % 10 == 9 { fixture = try await EntryFixture(node: VirtualNode(restarting: fixture.node)) }
    }
  }

  private func storm(
    _ fixture: EntryFixture, _ random: inout SeededGenerator, _ lastAccepted: inout [Bytes: Int64]
  ) async throws {
    let now = fixture.node.now
    let batches = (0..<8).map { _ in
      (0..<20).map { _ -> (key: Bytes, request: EntryRequest) in
        let key = Self.keys.randomElement(using: &random)!
        return switch Int.random(in: 0..<10, using: &random) {
        case 0: (key, .evict)
        case 1: (key, .register(EntryRegistration(sizeBytes: .random(in: 1...3, using: &random))))
        case 2, 3: (key, .read(sizeBytes: .random(in: 1...3, using: &random)))
        default: (key, .hit)
        }
      }
    }
    let due = try await fixture.journal().suffix(10)
    let accepted = await withTaskGroup(of: [Bytes].self) { group in
      for batch in batches {
        group.addTask {
          zip(batch, await fixture.perform(batch)).compactMap { request, outcome in
            switch outcome {
            case .coalesced, .renewed, .registered, .updated, .revived, .known: request.key
            default: nil
            }
          }
        }
      }
      group.addTask {
        for item in due {
          guard case .evict(let entry, let generation, _, _, _, _, _) = item.item else { continue }
          let acknowledgement = Acknowledgement(
            sequence: item.sequence, entry: entry, generation: generation, isLast: item.sequence % 2 == 0)
          _ = try? await fixture.sidecar.committer.settle([acknowledgement], rosterRevision: 0, cursors: [])
        }
        return []
      }
      return await group.reduce(into: Set<Bytes>()) { $0.formUnion($1) }
    }
    for key in accepted { lastAccepted[key] = now }
  }

  /// Checks the guarantees G1 and G4 and the invariants of the stored data. Returns the journal's head.
  private func check(_ fixture: EntryFixture, from sequence: UInt64, lastAccepted: [Bytes: Int64]) async throws
    -> UInt64
  {
    let items = try await fixture.sidecar.journal.items(from: 1, limit: 1_000_000)
    #expect(firstDifference(items.map(\.sequence), Array(1..<UInt64(items.count) + 1)) == nil, "dense")
    for (number, item) in items where number > sequence {
      guard case .evict(let entry, _, .expired, _, _, _, _) = item, let last = lastAccepted[entry.key] else { continue }
      #expect(fixture.node.now >= last + Self.ttl, "\(entry.key) was evicted early")
    }
    for key in Self.keys {
      let entry = try await fixture.store.readEntries([fixture.entry(key)], haveEnded: false)[0].get()
      guard let record = entry.record else {
        #expect(entry.marker == nil, "a marker without record")
        continue
      }
      switch record.state {
      case .live: #expect(entry.marker?.generation == record.generation, "the scan has evicted what is owed")
      case .evicting(let number, let reason):
        #expect(entry.marker == nil)
        guard case .evict(entry.entry, record.generation, reason, _, _, _, _) = items[Int(number) - 1].item else {
          Issue.record("\(key) is not what item \(number) says")
          continue
        }
      }
    }
    try await checkTotals(fixture)
    return fixture.sidecar.journal.head
  }

  private func checkTotals(_ fixture: EntryFixture) async throws {
    // What a hit has set off may still be on its way to the store.
    try await eventually("the totals are those of the records") {
      try await totals(in: fixture) == fixture.sidecar.totals(of: fixture.cache).totals
    }
  }

  private func totals(in fixture: EntryFixture) async throws -> CacheTotals {
    var totals = CacheTotals()
    for key in Self.keys {
      if let record = try await fixture.record(key) { totals.add(record) }
    }
    return totals
  }
}
