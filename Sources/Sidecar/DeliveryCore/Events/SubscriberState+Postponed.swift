import SidecarCore

extension SubscriberState {
  /// The evictions that the subscriber has put off with `nak`, and has still to carry out.
  package func postponed(in cache: String) -> EntryAmount {
    var amount = EntryAmount()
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
