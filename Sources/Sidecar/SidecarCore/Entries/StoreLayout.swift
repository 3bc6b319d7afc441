import Keyspace
import Primitives

/// The sidecar's keys under its prefix. All keys of one kind share a prefix, so that one range covers a scan or a watch
/// of that kind.
///
/// | key | value | lease |
/// |---|---|---|
/// | `r/CACHE/KEY` | the record: `EntryRecord` | the entry's; none if there is a marker, and none while EVICTING |
/// | `m/CACHE/KEY` | the marker of a pair (`EntryForm`): `EntryMarker` | the entry's; its end starts the eviction |
/// | `j/SEQ16` | a journal chunk: `JournalChunk`, named by its first sequence number in 16 hex digits | none |
/// | `v/SEQ16` | the `NoticeStamp`s of that chunk, if it has any | none |
/// | `h` | the journal's head: `JournalHead` | none |
/// | `u/CACHE/LENGTH4 KEY/REFERRER` | empty: the entry REFERRER refers to KEY, or once did | none |
/// | `a/CACHE/KEY` | empty: what the action KEY refers to has yet to be read from the cache (`refs=bazel`, `nix`) | none |
/// | `a/CACHE/` | all other actions of the cache have been read: empty for `refs=bazel`, or `nix` | none |
/// | `p/CACHE/v` | empty: its mod revision is the version of the cache's rules | none |
/// | `p/CACHE/policy` | settings changed by the API | none |
/// | `p/CACHE/k/KEY`, `p/CACHE/p/PREFIX` | empty: a pin | none |
/// | `f/ID` | a manual confirmation: `ManualConfirmation` | none |
/// | `g/ID` | its marker while it is open: `EntryMarker` | its time-out |
/// | `d/ID` | when its time-out began, and its pipeline: `ConfirmationTerms` | none |
/// | `fd/ID` | its question, and the comment and the caller of its decision: `DecisionDetails` | none |
/// | `fa/ID` | an asker has opened it: the name of that worker as text, or empty. Written again when its last asker ends it | none |
/// | `fw/ID ASKER` | when this asker last waited, by the store's clock, in decimal milliseconds. A zero byte separates the two | none |
/// | `l/PIPELINE ID` | empty: this open confirmation belongs to the pipeline. A zero byte separates the two | none |
/// | `lo/LEASE16` | the worker to which a candidate for a lock belongs, as text | the candidate's |
/// | `k/ID` | a cancelled pipeline: `PipelineCancel` | seven days |
/// | `i/ID KEY` | the event of the cancel with this idempotency key: `JournalAddition.Receipt`. A zero byte separates the two | seven days |
/// | `x/ID` | the revision of this pipeline's last reported cancellation | none |
/// | `t/SERVICE/ID` | the create revision of the instance's key when it was last reported as up | none |
/// | `s/NAME` | a subscriber: its acknowledged floor and what it has acknowledged above it | none |
/// | `s/` | the roster: written whenever a subscriber is added, so that no eviction is settled without it | none |
/// | `sr/NAME` | the role or the worker to which a subscriber's name belongs: `NameHolder` | none |
/// | `su/NAME` | the parked events that come again by themselves: `UnansweredEvents` | none |
/// | `sd/NAME` | empty: the server has reported a disk, and registers its blobs when it returns | none |
/// | `sa/NAME` | a `SubscriberMark`: the subscriber is away, or has a short disk; only with several sidecars | none |
/// | `sj/NAME` | the machine whose root's janitor has this name: `JanitorHolder` | none |
/// | `y/NAME` | when a subscriber with `expire=` ends: `NameExpiry` | none |
/// | `y/awaited/NAME` | when the `CallbackMark` of this callback ends: `NameExpiry` | none |
/// | `z` | after a restore, the epoch that subscribers are told, in hex | none |
/// | `zl/CACHE` | after a restore, until the server has listed its blobs: `RestoreMark` | none |
/// | `id` | a random name of the store, in hex; only on etcd | none |
/// | `format` | the version of this layout, if it is not 1 | none |
/// | `e/NAME` | a candidate in the evictor's election; the value is not read | its session's |
/// | `q/CACHE/SIDECAR` | whether this sidecar receives the cache's usage reports: `HearingRecord` | none |
/// | `q/CACHE/` | empty: written together with each of these records whose content has changed | none |
/// | `w/CACHE/` | when the cache was not heard: `HearingHistory` | none |
/// | `w/CACHE/ttl` | the TTLs, as text, under which pending evictions were last checked | none |
/// | `insight/CACHE` | the uses that `advise` replays: `UseSample`; only with several sidecars | none |
/// | `nodes/NAME` | a running node: `NodeRecord` | its session's |
/// | `c` | the store clock: `StoreClockRecord`; only if entries share leases | none |
/// | `b/LEASE16` | a shared lease of markers: `SharedLease`; only if entries share leases | the shared lease's |
///
/// A record that is LIVE and has neither a lease nor a marker is a pending eviction. So is one whose own lease is over.
package struct StoreLayout: Hashable, Sendable {
  package let prefix: Bytes
  // Computed once, because every entry of every batch is compared with them.
  package let allRecords: Bytes
  package let allMarkers: Bytes
  package let journalHead: Bytes

  package init(prefix: Bytes = "/leasehold/") {
    self.prefix = prefix
    allRecords = prefix + "r/"
    allMarkers = prefix + "m/"
    journalHead = prefix + "h"
  }

  /// All markers and records, in one range. The other keys between them are few.
  package var markersAndRecords: KeyRange {
    guard let end = allRecords.prefixEnd else { preconditionFailure("a prefix that ends with a slash has an end") }
    return .halfOpen(start: allMarkers, end: end)
  }

  package func record(_ entry: EntryName) -> Bytes { key(allRecords, entry) }
  package func marker(_ entry: EntryName) -> Bytes { key(allMarkers, entry) }

  /// Allocates once, because every entry of every batch needs such keys.
  private func key(_ kind: Bytes, _ entry: EntryName) -> Bytes {
    var cache = entry.cache
    return cache.withUTF8 { cache in
      let slash = kind.count + cache.count
      let array = [UInt8](unsafeUninitializedCapacity: slash + 1 + entry.key.count) { key, count in
        kind.array.withUnsafeBufferPointer { _ = key.initialize(fromContentsOf: $0) }
        _ = key[kind.count...].initialize(fromContentsOf: cache)
        key.initializeElement(at: slash, to: UInt8(ascii: "/"))
        count = entry.key.array.withUnsafeBufferPointer { key[(slash + 1)...].initialize(fromContentsOf: $0) }
      }
      return Bytes(array)
    }
  }

  package func journalChunk(firstSequence: UInt64) -> Bytes {
    prefix + "j/" + Self.hex16(firstSequence)
  }
  package func stamps(firstSequence: UInt64) -> Bytes { prefix + "v/" + Self.hex16(firstSequence) }
  /// Written by a program whose data older programs must not even begin to read. Absent: version 1, in which every entry
  /// is a pair. In version 2, no marker of an entry is created any more (`EntryForm`). In version 3, records have their last use.
  package var format: Bytes { prefix + "format" }
  package static let pairsVersion: Bytes = "1"
  package static let singlesVersion: Bytes = "2"
  package static let formatVersion: Bytes = "3"

  package func subscriber(_ name: String) -> Bytes { prefix + "s/" + Bytes(name) }
  /// Stored as a subscriber with an empty name, so that a watch on all subscribers includes it.
  package var roster: Bytes { allSubscribers }
  package func nameHolder(_ name: String) -> Bytes { prefix + "sr/" + Bytes(name) }
  package func unansweredEvents(_ name: String) -> Bytes { prefix + "su/" + Bytes(name) }
  package func diskMark(_ name: String) -> Bytes { prefix + "sd/" + Bytes(name) }
  package func absenceMark(_ name: String) -> Bytes { prefix + "sa/" + Bytes(name) }
  package var allJanitorHolders: Bytes { prefix + "sj/" }
  package func janitorHolder(_ name: String) -> Bytes { allJanitorHolders + Bytes(name) }
  package var allNameExpiries: Bytes { prefix + "y/" }
  package func nameExpiry(_ name: String) -> Bytes { allNameExpiries + Bytes(name) }
  package var shownEpoch: Bytes { prefix + "z" }
  package func candidate(_ name: String) -> Bytes { prefix + "e/" + Bytes(name) }
  package var clock: Bytes { prefix + "c" }
  package func sharedLease(_ lease: LeaseID) -> Bytes { prefix + "b/" + Self.hex16(UInt64(bitPattern: lease)) }

  package var allJournalChunks: Bytes { prefix + "j/" }
  package var allSubscribers: Bytes { prefix + "s/" }
  package var allCandidates: Bytes { prefix + "e/" }
  package var allHearing: Bytes { prefix + "q/" }
  package func hearing(of cache: String) -> Bytes { allHearing + Bytes(cache) + "/" }
  package func hearing(of cache: String, by sidecar: String) -> Bytes { hearing(of: cache) + Bytes(sidecar) }
  /// Written together with each record whose content has changed, but not with mere signs of life. Stored as the record
  /// of a sidecar with an empty name.
  package func hearingNews(of cache: String) -> Bytes { hearing(of: cache) }
  package func hearingHistory(of cache: String) -> Bytes { prefix + "w/" + Bytes(cache) + "/" }
  package func checkedTTLs(of cache: String) -> Bytes { hearingHistory(of: cache) + "ttl" }
  package func useSample(of cache: String) -> Bytes { prefix + "insight/" + Bytes(cache) }
  /// The instances of services, as `SERVICE/ID`. They are not below the prefix.
  package static let allServices: Bytes = "/services/"
  package var allNodes: Bytes { prefix + "nodes/" }
  package var allSharedLeases: Bytes { prefix + "b/" }
  package func records(of cache: String) -> Bytes { prefix + "r/" + Bytes(cache) + "/" }
  package func markers(of cache: String) -> Bytes { prefix + "m/" + Bytes(cache) + "/" }

  // Referrer keys are grouped by the entry that is referred to. Such a key only means that the referrer has to be read,
  // not that it is live or still refers to the entry.

  package func referrers(of cache: String) -> Bytes { prefix + "u/" + Bytes(cache) + "/" }
  package func referrers(of entry: EntryName) -> Bytes {
    let digits = String(entry.key.count, radix: 16)
    return referrers(of: entry.cache) + Bytes(String(repeating: "0", count: 4 - digits.count) + digits)
      + entry.key + "/"
  }
  package func referrer(_ referrer: Bytes, of entry: EntryName) -> Bytes { referrers(of: entry) + referrer }

  package func unreadActions(of cache: String) -> Bytes { prefix + "a/" + Bytes(cache) + "/" }
  package func unreadAction(_ entry: EntryName) -> Bytes { unreadActions(of: entry.cache) + entry.key }

  package var allConfirmations: Bytes { prefix + "f/" }
  package var allConfirmationMarkers: Bytes { prefix + "g/" }
  package func confirmation(_ id: String) -> Bytes { allConfirmations + Bytes(id) }
  package func confirmationMarker(_ id: String) -> Bytes { allConfirmationMarkers + Bytes(id) }
  package var allConfirmationTerms: Bytes { prefix + "d/" }
  package func confirmationTerms(_ id: String) -> Bytes { allConfirmationTerms + Bytes(id) }
  package var allAskedMarks: Bytes { prefix + "fa/" }
  package func askedMark(_ id: String) -> Bytes { allAskedMarks + Bytes(id) }
  package func askers(of id: String) -> Bytes { prefix + "fw/" + Bytes(id) + Bytes([0]) }
  package func asker(_ name: String, of id: String) -> Bytes { askers(of: id) + Bytes(name) }
  package var allDecisionDetails: Bytes { prefix + "fd/" }
  package func decisionDetails(_ id: String) -> Bytes { allDecisionDetails + Bytes(id) }
  package func lockOwner(_ lease: LeaseID) -> Bytes { prefix + "lo/" + Self.hex16(UInt64(bitPattern: lease)) }

  // An ID has no control characters, so a zero byte can end it.

  package var allLinks: Bytes { prefix + "l/" }
  package func links(to pipeline: String) -> Bytes { allLinks + Bytes(pipeline) + Bytes([0]) }
  package func link(_ confirmation: String, to pipeline: String) -> Bytes { links(to: pipeline) + Bytes(confirmation) }
  package func linkedConfirmation(in link: Bytes) -> String? {
    link.array.lastIndex(of: 0).flatMap { Bytes(link.array[($0 + 1)...]).text }
  }

  package var allCancels: Bytes { prefix + "k/" }
  package func cancel(_ pipeline: String) -> Bytes { allCancels + Bytes(pipeline) }
  package func receipt(_ idempotencyKey: String, of pipeline: String) -> Bytes {
    prefix + "i/" + Bytes(pipeline) + Bytes([0]) + Bytes(idempotencyKey)
  }
  package var allToldCancels: Bytes { prefix + "x/" }
  package func toldCancel(_ id: Bytes) -> Bytes { allToldCancels + id }

  package var allToldServices: Bytes { prefix + "t/" }
  package func toldService(_ instance: Bytes) -> Bytes { allToldServices + instance }

  package var allRules: Bytes { prefix + "p/" }
  package func rules(of cache: String) -> Bytes { allRules + Bytes(cache) + "/" }
  package func rulesVersion(of cache: String) -> Bytes { rules(of: cache) + "v" }
  package func policy(of cache: String) -> Bytes { rules(of: cache) + "policy" }
  package func pin(_ pin: Pin, of cache: String) -> Bytes {
    switch pin {
    case .key(let key): rules(of: cache) + "k/" + key
    case .prefix(let key): rules(of: cache) + "p/" + key
    }
  }

  /// Whether a key is the marker of an entry or a confirmation, which stays attached to a lease until its time is over.
  package func isMarker(_ storeKey: Bytes) -> Bool {
    storeKey.hasPrefix(allMarkers) || storeKey.hasPrefix(allConfirmationMarkers)
  }

  /// The lease of a shared lease's key; nil for any other key.
  package func sharedLeaseID(of storeKey: Bytes) -> LeaseID? {
    guard storeKey.hasPrefix(allSharedLeases) else { return nil }
    let digits = String(decoding: storeKey.array[allSharedLeases.count...], as: UTF8.self)
    return UInt64(digits, radix: 16).map { LeaseID(bitPattern: $0) }
  }

  private static func hex16(_ number: UInt64) -> Bytes {
    let digits = String(number, radix: 16)
    return Bytes(String(repeating: "0", count: 16 - digits.count) + digits)
  }

  /// The entry named by the key of a record or marker; nil for any other key.
  package func entry(of storeKey: Bytes) -> EntryName? {
    guard storeKey.hasPrefix(allRecords) || storeKey.hasPrefix(allMarkers) else { return nil }
    // Both prefixes have the same length.
    let path = storeKey.array[allRecords.count...]
    guard let slash = path.firstIndex(of: UInt8(ascii: "/")), let cache = String(utf8: path[..<slash]) else {
      return nil
    }
    return EntryName(cache: cache, key: Bytes(path[(slash + 1)...]))
  }
}

/// One cached item: `(cache, key)`. A cache's name contains no slash (`CachePolicy` checks it); a key may contain any
/// bytes.
package struct EntryName: Hashable, Sendable {
  package var cache: String
  package var key: Bytes

  package init(cache: String, key: Bytes) {
    self.cache = cache
    self.key = key
  }

  package var path: Bytes { Bytes(cache) + "/" + key }
}
