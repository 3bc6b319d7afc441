import Keyspace
import Leases
import Primitives

// Lasting keys: the entries of a cache on the node itself. Such a key is below one of `lastingPrefixes`, which only a
// sidecar adds. It has a lease as any other key, but what happens at its deadline is the sidecar's decision:
//
//   - The leader does not expire the lease. It is *due* when its deadline lies before the clock of the applied entries.
//   - A due lease cannot be renewed. It therefore stays due until the key is written or deleted, and whoever has read
//     the key only has to compare its mod revision.
//   - The lease ends when the key leaves it, unless it has other keys.
//   - If the lease is revoked, the key stays without a lease.

/// A lasting key whose lease is due.
package struct DueKey: Hashable, Sendable {
  package var key: Bytes
  /// It stays over until the key leaves it.
  package var lease: LeaseID
  package var overdueMilliseconds: Int64

  package init(key: Bytes, lease: LeaseID, overdueMilliseconds: Int64) {
    self.key = key
    self.lease = lease
    self.overdueMilliseconds = overdueMilliseconds
  }
}

extension StateMachine {
  package func isLasting(_ key: Bytes) -> Bool { lastingPrefixes.contains { key.hasPrefix($0) } }

  mutating func letKeysLast(below prefix: Bytes) -> CommandResult {
    let place = lastingPrefixes.firstIndex { $0 >= prefix } ?? lastingPrefixes.count
    if place == lastingPrefixes.count || lastingPrefixes[place] != prefix {
      lastingPrefixes.insert(prefix, at: place)
      // An etcd that has restored a snapshot of this state has stored such keys on leases, but no prefix.
      keepLastingLeases()
    }
    hash.mix(prefix.array)
    return .keysLast(revision: keyspace.revision)
  }

  /// Whether one of the lease's keys lasts.
  private func hasLastingKey(at slot: Int) -> Bool { attachments.contains(at: slot) { isLasting($0) } }

  /// Whether the lease is due and waits for its key to be written.
  func isOver(at slot: Int) -> Bool {
    !lastingPrefixes.isEmpty && leases.deadline(at: slot) < clock && hasLastingKey(at: slot)
  }

  /// Attaches and detaches keys, keeps the leases of lasting ones, and ends those that their lasting keys have left.
  mutating func followLasting(_ events: [KeyspaceEvent], from first: Int) {
    var left: [Int] = []
    var prefetched = first
    for index in first..<events.count {
      if index == prefetched { prefetched = leases.prefetch(index..<events.count) { events[$0].previousLease } }
      let move = attachments.follow(events[index], in: leases)
      guard move.left != nil || move.joined != nil, isLasting(events[index].record.key) else { continue }
      if let slot = move.joined { leases.keep(at: slot) }
      if let slot = move.left { left.append(slot) }
    }
    // Only now, because a later event may have attached a key again.
    for slot in left where leases.id(at: slot) != 0 {
      if attachments.count(at: slot) == 0 {
        endEmpty(at: slot)
      } else if !hasLastingKey(at: slot) {
        leases.stopKeeping(at: slot)
      }
    }
  }

  private mutating func endEmpty(at slot: Int) {
    let id = leases.id(at: slot)
    leases.remove(at: slot)
    hash.mix(id)
    recordEnd(of: id)
  }

  /// Keeps the leases of lasting keys after a state was built from its parts, or after a prefix was added.
  mutating func keepLastingLeases() {
    guard !lastingPrefixes.isEmpty else { return }
    for slot in 0..<attachments.slotCount where hasLastingKey(at: slot) { leases.keep(at: slot) }
  }
}

// MARK: - Reading

extension StateMachine {
  /// Whether a lasting key may be due. Cheap: call it after each entry.
  package var mayHaveDueKeys: Bool { leases.mayHaveDueKept(before: clock) }

  /// The lasting keys of up to `limit` due leases, in the order of their deadlines.
  package func dueKeys(limit: Int, besides: Set<LeaseID> = []) -> [DueKey] {
    let due = leases.dueKept(before: clock, limit: limit, besides: besides)
    var slots: [Int] = []
    leases.slots(of: due.map(\.id), into: &slots)
    var keys: [DueKey] = []
    keys.reserveCapacity(due.count)
    for (lease, slot) in zip(due, slots) where slot >= 0 {
      let overdue = clock.milliseconds - lease.deadline.milliseconds
      for key in attachments.keys(at: slot) where isLasting(key) {
        keys.append(DueKey(key: key, lease: lease.id, overdueMilliseconds: overdue))
      }
    }
    return keys
  }

  /// Whether an entry with this clock would make a lasting key due that is not due yet.
  package func makesKeysDue(_ clock: LeaseClock) -> Bool {
    leases.nextKeptDeadline(from: self.clock).map { $0 < clock } ?? false
  }
}

// MARK: - Coding

extension ByteWriter {
  /// A count and the prefixes, which must be sorted.
  package mutating func write(prefixes: [Bytes]) {
    writeCount(prefixes.count)
    for prefix in prefixes { writeBytes(prefix) }
  }
}

extension ByteReader {
  package mutating func readPrefixes() throws(DecodingFailure) -> [Bytes] {
    var prefixes: [Bytes] = []
    for _ in 0..<(try readCount()) {
      let offset = offset
      let prefix = try readBytes()
      if let last = prefixes.last, prefix <= last { throw .malformed(offset: offset, "prefixes out of order") }
      prefixes.append(prefix)
    }
    return prefixes
  }
}
