import DequeModule
import Primitives

/// The decisions of a cache server: what it reports, which blobs it deletes, and how it answers events.
package struct CacheState: Sendable {
  package struct Bounds: Sendable {
    package var backlogBytes = 16 << 20
    /// With a million keys, a filter of this size claims three in a hundred of all others.
    package var filterBytes = 4 << 20
    package var batchKeys = 1_000

    package init() {}
  }

  /// The work on one order. There is only one at a time, because a deletion that queues inside the store would outlive
  /// its confirmation.
  struct Claim: Sendable {
    enum Phase: Equatable {
      /// The payload is the strongest use that the sidecar's confirmation may not know of.
      case checking(BlobUse?)
      case deleting
    }

    let key: Bytes
    var phase: Phase
    /// The sidecar forgets an eviction when its cancel is acknowledged, so these follow the order's own answer.
    var laterAnswers: [EventAnswer] = []
  }

  let bounds: Bounds

  var backlog: UseBacklog
  var runningUploads: [Bytes: Int] = [:]
  /// Blobs that may have no lease.
  var found: [Report] = []
  /// The uses in the round that is under way.
  var sending: [Bytes: BlobUse] = [:]
  /// Keys whose hit has rescued nothing, because another server had deleted its copy. Only `keep` rescues ours.
  var refusedHits: Set<Bytes> = []
  /// The keys deleted since the last listing began, and during the one before it.
  var deleted: (recently: KeyFilter, earlier: KeyFilter)
  var isListingOwed = true

  var orders = Deque<DeletionOrder>()
  var claim: Claim?
  /// The numbers of the orders that wait or are claimed.
  var heldSequences: Set<UInt64> = []
  var answers: [EventAnswer] = []
  var renewal = Interval()

  /// Whether the last poll for events has succeeded.
  package internal(set) var isSubscribed = false
  package internal(set) var deletedBytes = 0

  package init(_ bounds: Bounds = Bounds()) {
    self.bounds = bounds
    backlog = UseBacklog(bounds)
    deleted = (KeyFilter(bytes: bounds.filterBytes), KeyFilter(bytes: bounds.filterBytes))
  }

  package static func isValid(_ key: Bytes) -> Bool { !key.isEmpty && key.count <= Limits.maxCacheKeyBytes }

  /// Returns whether this hit has begun or filled a batch.
  @discardableResult
  package mutating func hit(_ key: Bytes) -> Bool {
    let before = backlog.count
    note(.hit, of: key)
    return backlog.count > before && (before == 0 || backlog.count == bounds.batchKeys)
  }

  /// Returns false while the old blob is being deleted. The upload has to wait then.
  package mutating func beginUpload(_ key: Bytes) -> Bool {
    if let claim, claim.key == key, claim.phase == .deleting { return false }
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
    guard claim?.key == key, case .checking(let known)? = claim?.phase else { return }
    claim?.phase = .checking(max(known ?? use, use))
  }
}
