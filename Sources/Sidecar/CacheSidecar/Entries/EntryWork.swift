import Primitives
import SidecarCore

/// One request that has to go to the store.
struct EntryWork: Sendable {
  var cache: SidecarCache
  var key: Bytes
  /// The key's mark, computed once.
  var mark: KeyMark
  var request: EntryRequest
  /// The number of the cache's policy when the request was made, or when its entry was last read.
  var policyNumber: Int
  /// The key's lease at its last renewal by this sidecar. It saves the look-up.
  var known: RenewedLease?
  var hook = HookKind.http
  /// Nil for a hit: the cache keeps the callers that wait for it (`SidecarCache.finishHit`).
  var completion: EntryCompletion?
  /// The keys that the entry refers to, once they are known.
  var refs: [Bytes] = []
  /// Whether the entry's size is unknown, as far as this sidecar knows.
  var lacksSize = false
  /// See `HitCoalescer.doubtSize`.
  var doubtsSize = false
  var size = CompactSize()
  var hasOwnTTL = false
  /// Nil if the entry had no lease, or if the store would have to be asked.
  var age: LeaseAge?
  /// The wave of the original hit, if this request renews an entry that the hit entry refers to.
  var wave: RefsWave?
  /// The caller of an eviction, if more is known than the hook.
  var cause: EvictionCause?

  var entry: EntryName { cache.entry(key) }

  /// Copies what the request needs from the entry's present or future record.
  mutating func take(_ record: EntryRecord?) {
    refs = record?.refs ?? []
    lacksSize = record?.sizeBytes == 0
    size = CompactSize(record?.sizeBytes ?? 0)
    hasOwnTTL = record?.hasOwnTTL ?? false
  }

  /// Copies what the request needs from the last renewal.
  mutating func take(_ known: RenewedLease, at now: Int64) {
    lacksSize = known.lacksSize
    size = known.size
    hasOwnTTL = known.hasOwnTTL
    age = LeaseAge(known, at: now)
  }
}
