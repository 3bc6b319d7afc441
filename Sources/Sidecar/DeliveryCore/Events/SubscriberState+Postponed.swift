import Primitives
import SidecarCore

extension SubscriberState {
  /// A callback's parked events come again after this time, with all their tries.
  package static let callbackParking: Duration = .seconds(600)
  /// They come after this time already if a call that had failed has succeeded.
  private static let parkingAfterRecovery: Duration = .seconds(30)

  var parkingMilliseconds: Int64 {
    let ofCallback: Int64 = Int64(Self.callbackParking / .milliseconds(1))
    return isCallback ? ofCallback : Int64(Limits.maxDeliveryTries) * acknowledgeWaitMilliseconds
  }

  /// Call it before an answer that ends an event.
  mutating func noteRecovery(by op: SubscriberOp, at now: Int64) {
    guard let planned = retryAt, op.lastSettled != nil, op.endsOne(of: failing) else { return }
    let pause: Int64 = Int64(Self.parkingAfterRecovery / .milliseconds(1))
    retryAt = min(planned, unparkedAt.map { $0 + pause } ?? now)
  }

  /// Keeps half of a callback's room for events that have not failed.
  mutating func parkIfTooManyFail(_ sequence: UInt64, at now: Int64) {
    failing.insert(sequence)
    guard let attachment, failing.count > attachment.inflight / 2 else { return }
    if case .evict(_, _, _, let size, _, _, _)? = tracked[sequence]?.item {
      overflow += EntryAmount(entries: 1, bytes: size)
    }
    park(sequence)
    planRetry(of: sequence, after: .refused, at: now)
  }

  /// The evictions that the subscriber has put off with `nak`, and has still to carry out.
  package func postponed(in cache: String) -> EntryAmount {
    var amount = overflow
    for (_, event) in tracked where event.response == .refused {
      guard case .evict(let entry, _, _, let size, _, _, _) = event.item, entry.cache == cache else { continue }
      switch event.phase {
      case .ready, .verifying, .delivered, .backingOff: amount += EntryAmount(entries: 1, bytes: size)
      case .cancelled, .settling: break
      }
    }
    return amount
  }
}

extension SubscriberOp {
  fileprivate func endsOne(of sequences: Set<UInt64>) -> Bool {
    guard case .acknowledge(.only(let list), _) = self else { return sequences.contains(where: settles) }
    return list.contains(where: sequences.contains)
  }
}
