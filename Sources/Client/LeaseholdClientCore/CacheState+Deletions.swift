import DequeModule
import Primitives

/// The way of an order: `claimOrder`, a look at the blob, the sidecar's confirmation, `decide`, the deletion, and `finish`.
extension CacheState {
  package enum Ending: Hashable, Sendable {
    case deleted(bytes: Int)
    /// The store has thrown an error.
    case failed
    /// The sidecar says that the order is not due.
    case stale
    /// The sidecar has not answered. It will send the event again.
    case unconfirmed
  }

  /// Whether the next round answers the last orders that have come.
  package var hasLastAnswers: Bool { heldSequences.isEmpty && !answers.isEmpty }
  package var hasClaims: Bool { !claims.isEmpty }

  package mutating func receive(_ events: [CacheEvent]) {
    isSubscribed = true
    areOrdersBlocked = false
    for event in events {
      switch event {
      case .delete(let order):
        guard heldSequences.insert(order.sequence).inserted else { continue }
        orders.append(order)
        referrers.add(order)
      case .notice(let sequence, let key?) where claims[key] != nil:
        claims[key]?.laterAnswers.append(.acknowledge(sequence))
      case .notice(let sequence, let key):
        if let key { referrers.endStay(of: key) }
        answers.append(.acknowledge(sequence))
      case .gap: isListingOwed = true
      }
    }
  }

  /// The node may come back from a backup, with other events and without some leases.
  package mutating func loseSubscription() {
    isSubscribed = false
    isListingOwed = true
    heldSequences.subtract(orders.map(\.sequence))
    for order in orders { referrers.beginStay(order) }
    orders = []
    kick = Interval()
  }

  /// Returns the first order that can begin.
  package mutating func claimOrder() -> DeletionOrder? {
    while claims.count < bounds.deletionsAtOnce, let order = takeUnblockedOrder() {
      let hasNewReferrer = !order.isExplicit && unreportedRefs.isReferred(order.key)
      if hasNewReferrer || referrers.obstacle(to: order) == .staying {
        release(order, .postpone(order.sequence))
        continue
      }
      let uses = [backlog.use(of: order.key), sending[order.key], refusedHits.contains(order.key) ? .hit : nil]
      claims[order.key] = Claim(phase: .checking(uses.compactMap(\.self).max()))
      return order
    }
    return nil
  }

  private mutating func takeUnblockedOrder() -> DeletionOrder? {
    guard !areOrdersBlocked else { return nil }
    let place = orders.firstIndex { claims[$0.key] == nil && referrers.obstacle(to: $0) != .pending }
    areOrdersBlocked = place == nil
    return place.map { orders.remove(at: $0) }
  }

  /// Returns whether to delete the blob of a confirmed order. Otherwise the order is finished. `writtenSeconds` is nil if the
  /// store has no such blob.
  package mutating func decide(_ order: DeletionOrder, writtenSeconds: Int64?) -> Bool {
    guard case .checking(let use)? = claims[order.key]?.phase else {
      release(order, .postpone(order.sequence))
      return false
    }
    if runningUploads[order.key] != nil {
      // The upload may still fail, and leave the old blob.
      release(order, .postpone(order.sequence))
    } else if writtenSeconds == nil {
      deleted.recently.insert(order.key)
      // Another server may have the blob, so this answer must not remove a rescued entry.
      release(order, .acknowledge(order.sequence))
    } else if use == .upload || (use == .hit && !order.isExplicit) {
      release(order, order.veto)
    } else if let writtenSeconds, writtenSeconds > order.usedSeconds {
      backlog.add(.upload, of: order.key)
      release(order, order.veto)
    } else {
      claims[order.key]?.phase = .deleting
      return true
    }
    return false
  }

  package mutating func finish(_ order: DeletionOrder, _ ending: Ending) {
    switch ending {
    case .deleted(let bytes):
      deletedBytes += bytes
      deleted.recently.insert(order.key)
      release(order, .gone(order))
    case .failed: release(order, .postpone(order.sequence))
    case .stale: release(order, .acknowledge(order.sequence))
    case .unconfirmed: release(order, nil)
    }
  }

  private mutating func release(_ order: DeletionOrder, _ answer: EventAnswer?) {
    heldSequences.remove(order.sequence)
    areOrdersBlocked = false
    let laterAnswers = claims.removeValue(forKey: order.key)?.laterAnswers ?? []
    let isCancelled = !laterAnswers.isEmpty
    let isPostponed = answer == nil || answer == .postpone(order.sequence)
    let staysInStore = isPostponed || answer == .keep(order.sequence)
    if staysInStore, !isCancelled {
      referrers.beginStay(order)
    } else {
      referrers.remove(order.sequence)
    }
    if !isPostponed { refusedHits.remove(order.key) }
    if let answer { answers.append(answer) }
    answers += laterAnswers
  }
}
