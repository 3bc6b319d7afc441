import DeliveryCore
import Primitives
import SidecarCore

/// Keeps a caller with a role away from the subscribers of others, and from pinned entries.
extension EventHub {
  private static let journalPageItems = 1_000

  /// Throws if the name belongs to another role. Returns false if it has no holder.
  @discardableResult
  package func checkHolder(of name: String, against role: String) async throws(OpFailure) -> Bool {
    let holder = try await asking { () async throws(SidecarStoreError) in try await self.holders.holder(of: name) }
    if let refusal = holder?.refusal(of: role, name: name) { throw refusal }
    return holder != nil
  }

  /// Gives a free name to the role, and throws if the name belongs to another one.
  func hold(_ name: String, for role: String?) async throws(OpFailure) {
    let holder = try await asking { () async throws(SidecarStoreError) in try await self.holders.hold(name, for: role) }
    if let refusal = holder.refusal(of: role, name: name) { throw refusal }
  }

  /// Leaves out the `gone` of an acknowledgement that concerns an entry which the caller may not evict, because it would
  /// drop that entry.
  package func limiting(
    _ op: SubscriberOp, of name: String, to right: EvictionRight
  ) async throws(OpFailure) -> SubscriberOp {
    guard right != .all, case .acknowledge(let acknowledged, blobIsGone: true) = op else { return op }
    guard right == .unpinned else { return .acknowledge(acknowledged, blobIsGone: false) }
    var sequences = SequenceSet()
    switch acknowledged {
    case .only(let list): for sequence in list { sequences.insert(sequence) }
    case .through(let last):
      let floor = directory.records[name]?.cursor.floor ?? 0
      if floor < last { sequences.insert((floor + 1)...last) }
    }
    let concernsPin = try await asking { [sequences] () async throws(SidecarStoreError) in
      try await self.concernsPin(sequences)
    }
    return .acknowledge(acknowledged, blobIsGone: !concernsPin)
  }

  private func concernsPin(_ sequences: SequenceSet) async throws(SidecarStoreError) -> Bool {
    for range in sequences.ranges {
      var position = range.lowerBound
      while position <= range.upperBound {
        let limit = Int(min(range.upperBound - position + 1, UInt64(Self.journalPageItems)))
        let page = try await journal.items(from: position, limit: limit).filter { range.contains($0.sequence) }
        guard let last = page.last?.sequence else { break }
        let entries = page.compactMap { $0.item.eviction(sequence: $0.sequence)?.entry }
        for (name, entries) in Dictionary(grouping: entries, by: \.cache) {
          guard let cache = context.caches[name] else { continue }
          if try await !pins.protected(among: entries.map(\.key), in: cache).isEmpty { return true }
        }
        position = last + 1
      }
    }
    return false
  }
}
