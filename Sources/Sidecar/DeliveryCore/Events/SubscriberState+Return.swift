import Primitives

/// Gives a subscriber that returns the events that were parked while it did not answer.
extension SubscriberState {
  /// Whether the shell has to read `UnansweredEvents` before the next connection.
  package var lacksUnanswered: Bool { unanswered == nil }

  /// Each poll has a connection of its own, so only one after an absence shows a return. A restart between two polls cannot be
  /// seen. Therefore the events also come back when they have been parked for as long as their tries took.
  func isReturn(by kind: AttachmentKind, at now: Int64) -> Bool {
    let isFirstConnection = lastKind == nil
    let isOrFollowsStream = kind == .stream || lastKind == .stream
    let hasBeenAway = !isThere(at: now)
    if isFirstConnection || isOrFollowsStream || hasBeenAway { return true }
    guard let unansweredSince else { return false }
    return now - unansweredSince >= Int64(Limits.maxDeliveryTries) * lastAckWaitMilliseconds
  }

  mutating func callBackUnanswered() {
    // The last try has gone to the connection that hung. An event that has ended each connection at once is parked instead, so
    // that this one gets past it.
    for (sequence, event) in tracked where event.isExhausted && event.response == .overdue {
      if let place = tracked.place(of: sequence) { tracked[place].deliveries = 0 }
    }
    unansweredSince = nil
    guard let noted = unanswered?.sequences, !noted.isEmpty else { return }
    let refused = parked.subtracting(noted)
    unpark(parked.subtracting(refused))
  }

  /// `sequences` include all unanswered ones. Their tries begin anew.
  mutating func unpark(_ sequences: SequenceSet) {
    callBack(sequences)
    parked = parked.subtracting(sequences)
    parkings = parkings.filter { !sequences.contains($0.key) }
    unanswered = UnansweredEvents()
    isParkedUnpersisted = true
  }
}
