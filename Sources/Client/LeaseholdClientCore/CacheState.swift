import DequeModule
import Primitives

/// The decisions of a cache server: what it reports, which blobs it deletes, and how it answers events.
package struct CacheState: Sendable {
  package struct Bounds: Sendable {
    package var backlogBytes = 16 << 20
    /// With a million keys, a filter of this size claims three in a hundred of all others.
    package var filterBytes = 4 << 20
    package var batchKeys = 1_000
    /// A hit cannot rescue a blob whose deletion queues inside the store, so this number is small.
    package var deletionsAtOnce = 16
    package var unreportedDeletions = 100_000
    /// How often the sidecar is told that the held orders are still being worked on.
    package var renewalMilliseconds = CacheState.acknowledgeWaitMilliseconds / 3

    package init() {}
  }

  /// The work on one order. Each key has at most one at a time.
  struct Claim: Sendable {
    enum Phase: Equatable {
      /// The payload is the strongest use that the sidecar's confirmation may not know of.
      case checking(BlobUse?)
      /// The look or the confirmation may be out of date, so the order has to come again.
      case outdated
      case deleting
    }

    var phase: Phase
    /// The sidecar forgets an eviction when its cancel is acknowledged, so these follow the order's own answer.
    var laterAnswers: [EventAnswer] = []
  }

  /// The sidecar counts this much for a ref beyond its bytes.
  private static let refOverheadBytes = 3

  let bounds: Bounds

  var backlog: UseBacklog
  var unreportedRefs: UnreportedRefs
  /// The keys whose blobs the server has deleted by itself.
  var ownDeletions = Deque<Bytes>()
  /// The keys whose look has outlasted its round.
  var lateLooks: Set<Bytes> = []
  var runningUploads: [Bytes: Int] = [:]
  /// Blobs that may have no lease.
  var found: [Report] = []
  /// The round that is under way has some of them.
  var isSendingFound: Bool = false
  /// The uses in the round that is under way.
  var sending: [Bytes: BlobUse] = [:]
  /// Keys whose hit has rescued nothing, because another server had deleted its copy. Only `keep` rescues ours.
  var refusedHits: Set<Bytes> = []
  /// The keys deleted since the last listing began, and during the one before it.
  var deleted: (recently: KeyFilter, earlier: KeyFilter)
  var isListingOwed = true
  var listingStartMilliseconds: Int64 = 0

  var orders = Deque<DeletionOrder>()
  /// Whether no waiting order can begin before another one comes or ends. It saves a search at each change.
  var areOrdersBlocked = false
  var claims: [Bytes: Claim] = [:]
  var referrers = EvictedReferrers()
  /// The numbers of the orders that wait or are claimed.
  var heldSequences: Set<UInt64> = []
  var answers: [EventAnswer] = []
  var renewal = Interval()
  var kick = Interval()

  /// Whether the last poll for events has succeeded.
  package internal(set) var isSubscribed = false
  package internal(set) var deletedBytes = 0

  package init(_ bounds: Bounds = Bounds()) {
    self.bounds = bounds
    backlog = UseBacklog(bounds)
    unreportedRefs = UnreportedRefs(maxBytes: bounds.backlogBytes)
    deleted = (KeyFilter(bytes: bounds.filterBytes), KeyFilter(bytes: bounds.filterBytes))
  }

  package static func isValid(_ key: Bytes) -> Bool { !key.isEmpty && key.count <= Limits.maxCacheKeyBytes }

  package static func areValid(refs: [Bytes]) -> Bool {
    let bytes = refs.reduce(0) { $0 + $1.count + refOverheadBytes }
    let fitsEntry = refs.count <= Limits.maxEntryRefs && bytes <= Limits.maxEntryAttributeBytes
    return fitsEntry && refs.allSatisfy(isValid)
  }

  /// Returns whether this hit has begun or filled a batch.
  @discardableResult
  package mutating func hit(_ key: Bytes) -> Bool {
    let before = backlog.count
    note(.hit, of: key)
    return backlog.count > before && (before == 0 || backlog.count == bounds.batchKeys)
  }

  /// Returns false while the old blob is being deleted. The upload has to wait then.
  package mutating func beginUpload(_ key: Bytes) -> Bool {
    if claims[key]?.phase == .deleting { return false }
    runningUploads[key, default: 0] += 1
    return true
  }

  package mutating func endUpload(_ key: Bytes, isStored: Bool) {
    runningUploads[key] = runningUploads[key].flatMap { $0 > 1 ? $0 - 1 : nil }
    if isStored {
      note(.upload, of: key)
    } else if found.count < bounds.batchKeys {
      // It may have left a blob behind.
      found.append(Report(key: key, use: nil, needsLook: true))
    }
  }

  package mutating func note(_ use: BlobUse, of key: Bytes) {
    backlog.add(use, of: key)
    guard case .checking(let known)? = claims[key]?.phase else { return }
    claims[key]?.phase = .checking(max(known ?? use, use))
  }

  /// Notes the refs of a stored upload, together with its end. Returns false if there is no room for them.
  package mutating func note(refs: [Bytes], of key: Bytes) -> Bool {
    for ref in refs { outdateClaim(of: ref) }
    return unreportedRefs.set(refs, of: key)
  }

  /// Notes that the server has deleted a blob by itself. Returns false if there is no room for the report.
  package mutating func noteDeletion(of key: Bytes) -> Bool {
    deleted.recently.insert(key)
    outdateClaim(of: key)
    guard ownDeletions.count < bounds.unreportedDeletions else { return false }
    ownDeletions.append(key)
    return true
  }

  private mutating func outdateClaim(of key: Bytes) {
    if case .checking? = claims[key]?.phase { claims[key]?.phase = .outdated }
  }
}
