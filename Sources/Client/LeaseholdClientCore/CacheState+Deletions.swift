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

  package mutating func receive(_ events: [CacheEvent]) {
    isSubscribed = true
    for event in events {
      switch event {
      case .delete(let order):
        if heldSequences.insert(order.sequence).inserted { orders.append(order) }
      case .notice(let sequence, let key?) where claim?.key == key:
        claim?.laterAnswers.append(.acknowledge(sequence))
      case .notice(let sequence, _): answers.append(.acknowledge(sequence))
      case .gap: isListingOwed = true
      }
    }
  }

  /// The node may come back from a backup, with other events and without some leases.
  package mutating func loseSubscription() {
    isSubscribed = false
    isListingOwed = true
    heldSequences.subtract(orders.map(\.sequence))
    orders = []
  }

  package mutating func claimOrder() -> DeletionOrder? {
    guard claim == nil, let order = orders.popFirst() else { return nil }
    let uses = [backlog.use(of: order.key), sending[order.key], refusedHits.contains(order.key) ? .hit : nil]
    claim = Claim(key: order.key, phase: .checking(uses.compactMap(\.self).max()))
    return order
  }

  /// Returns whether to delete the blob of a confirmed order. Otherwise the order is finished. `writtenSeconds` is nil if the
  /// store has no such blob.
  package mutating func decide(_ order: DeletionOrder, writtenSeconds: Int64?) -> Bool {
    guard case .checking(let use)? = claim?.phase else { return false }
    // The entry of a cancel lives already.
    let keep: EventAnswer = order.eviction == order.sequence ? .keep(order.sequence) : .acknowledge(order.sequence)
    if runningUploads[order.key] != nil {
      // The upload may still fail, and leave the old blob.
      release(order, .postpone(order.sequence))
    } else if writtenSeconds == nil {
      deleted.recently.insert(order.key)
      // Another server may have the blob, so this answer must not remove a rescued entry.
      release(order, .acknowledge(order.sequence))
    } else if use == .upload || (use == .hit && !order.isExplicit) {
      release(order, keep)
    } else if let writtenSeconds, writtenSeconds > order.usedSeconds {
      backlog.add(.upload, of: order.key)
      release(order, keep)
    } else {
      claim?.phase = .deleting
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
    if let answer {
      answers.append(answer)
      refusedHits.remove(order.key)
    }
    answers += claim.take()?.laterAnswers ?? []
  }
}
