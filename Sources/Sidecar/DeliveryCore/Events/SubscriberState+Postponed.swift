import SidecarCore

extension SubscriberState {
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
