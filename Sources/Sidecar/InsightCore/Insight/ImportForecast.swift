import DeliveryCore
import Primitives
import SidecarCore

/// What an import would cost at one sidecar, by the leases that it would grant and by the plan that keeps the limits.
package struct ImportForecast: Sendable {
  /// No entry is in two of these.
  package struct Losses: Sendable {
    /// The files that get the shortest lease.
    package var atOnce = EntryAmount()
    /// The files that have been unused for their TTL, and have only a part of the window and the jitter left.
    package var soon = EntryAmount()
    package var soonMilliseconds: Int64 = 0
    /// Files and present entries that a limit on space takes. They are fewer if the expiries come first.
    package var forSpace = EntryAmount()

    package init() {}

    package var isEmpty: Bool { atOnce.entries + soon.entries + forSpace.entries == 0 }
  }

  package typealias Room = (free: Int64, total: Int64)

  private struct Entry {
    let key: Bytes
    var sizeBytes: Int64
    let idleMilliseconds: Int64
    /// The first lease of a file that has been unused for its TTL.
    var lastLeaseMilliseconds: Int64?
  }

  private let rules: CacheRules
  private var shortages: [DiskShortage] = []
  private var known: Set<KeyMark> = []
  /// Without a limit to keep, only the files that expire.
  private var entries: [Entry] = []
  /// The places of the entries to which the import gives a size.
  private var unsized: [Bytes: Int] = [:]

  /// `disk` is the one that has the files; empty for a bucket.
  package init(_ rules: CacheRules, disk: [DiskResource: Room]) {
    self.rules = rules
    for (resource, room) in disk {
      let missing = DiskBook.missing(for: resource.floor(of: rules.policy), available: room.free, total: room.total)
      guard missing.amount > 0 else { continue }
      var shortage = DiskShortage(
        disk: "", neededBytes: [rules.policy.name: missing.amount], mostUnsized: Int(Int32.max))
      shortage.resource = resource
      shortage.slackBytes[rules.policy.name] = missing.slack
      shortage.hardMarkBytes[rules.policy.name] = missing.ofHardMark
      shortages.append(shortage)
    }
  }

  private var hasLimit: Bool { rules.policy.ownSize != nil || !shortages.isEmpty }

  /// Takes an entry of the cache. All of them come before the first file.
  package mutating func add(entry key: Bytes, sizeBytes: Int64, idleMilliseconds: Int64, isLive: Bool) {
    known.insert(KeyMark(key))
    guard isLive, hasLimit else { return }
    if sizeBytes == 0 { unsized[key] = entries.count }
    entries.append(Entry(key: key, sizeBytes: sizeBytes, idleMilliseconds: idleMilliseconds))
  }

  package mutating func add(file key: Bytes, sizeBytes: Int64, idleMilliseconds: Int64) {
    if let place = unsized[key] { entries[place].sizeBytes = sizeBytes }
    guard !known.contains(KeyMark(key)) else { return }
    var terms = rules.policy.terms(for: key)
    terms.idleMilliseconds = rules.policy.countedIdleMilliseconds(idleMilliseconds, ofAdopted: key)
    var entry = Entry(key: key, sizeBytes: sizeBytes, idleMilliseconds: idleMilliseconds)
    let expires = terms.idleMilliseconds >= terms.ttlMilliseconds && !rules.isPinned(key)
    if expires { entry.lastLeaseMilliseconds = terms.grantedMilliseconds }
    if expires || hasLimit { entries.append(entry) }
  }

  package func addLosses(to losses: inout Losses) {
    let victims = victimsOfLimits()
    for entry in entries {
      let amount = EntryAmount(entries: 1, bytes: entry.sizeBytes)
      if let lease = entry.lastLeaseMilliseconds, lease <= Limits.minAdoptedLeaseMilliseconds {
        losses.atOnce += amount
      } else if victims.contains(entry.key) {
        losses.forSpace += amount
      } else if let lease = entry.lastLeaseMilliseconds {
        losses.soon += amount
        losses.soonMilliseconds = max(losses.soonMilliseconds, lease)
      }
    }
  }

  private func victimsOfLimits() -> Set<Bytes> {
    var selections = shortages.map { SpaceSelection($0, rules: [rules.policy.name: rules]) }
    if let marks = rules.policy.ownSize {
      let bytes = ByteSum(of: entries.lazy.map(\.sizeBytes)).bytes
      selections.append(SpaceSelection(expectedBytes: bytes, marks: marks, rules: rules))
    }
    var victims: Set<Bytes> = []
    for var selection in selections {
      for entry in entries {
        let record = EntryRecord(sizeBytes: entry.sizeBytes, registeredAtMilliseconds: 0, ttlMilliseconds: 0)
        selection.add(
          AgedEntry(key: entry.key, record: record, remainingMilliseconds: 0, idleMilliseconds: entry.idleMilliseconds))
      }
      victims.formUnion(selection.plan().victims.map(\.key))
    }
    return victims
  }
}
