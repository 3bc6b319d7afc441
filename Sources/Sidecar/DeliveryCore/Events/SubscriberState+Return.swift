import Primitives
import SidecarCore

/// Brings back the events that were parked after too many tries. Only those of `term` wait for `kick`.
///
/// They come with all their tries when the subscriber returns. Otherwise they get one more try after each pause, but only when
/// nothing else waits: events that always fail must not keep the others from the subscriber.
extension SubscriberState {
  /// Whether the shell has to read `UnansweredEvents` before the next connection.
  package var lacksUnanswered: Bool { unanswered == nil }

  /// The parked events, with those that are having one more try.
  var parkedCount: Int {
    var open = retried.subtracting(parked).subtracting(cursor.above)
    open.removeAll(through: cursor.floor)
    return parked.count + open.count
  }

  /// The parked events that come again by themselves.
  private var returnable: SequenceSet {
    let terminated = parked.subtracting(unanswered?.sequences ?? SequenceSet())
    return parked.subtracting(terminated)
  }

  /// Each poll has a connection of its own, so only one after an absence shows a return.
  func isReturn(by kind: AttachmentKind, at now: Int64) -> Bool {
    let isFirstConnection = lastKind == nil
    let isOrFollowsStream = kind == .stream || lastKind == .stream
    let hasBeenAway = !isThere(at: now)
    return isFirstConnection || isOrFollowsStream || hasBeenAway
  }

  mutating func welcomeBack(by kind: AttachmentKind, at now: Int64) {
    // A poll may be the only one for a long time, so the events that were refused come after the new ones.
    let isPoll = kind != .stream
    for (sequence, event) in tracked where event.isExhausted {
      // An event that has ended each connection at once is parked instead, so that this one gets past it.
      let hasHung = event.response == .overdue
      let isPostponed = event.response == .refused && !isPoll && !isDelivered(sequence)
      if hasHung || isPostponed { renewTries(of: sequence) }
    }
    retryAt = isPoll ? now : nil
    unpark(isPoll ? returnable.subtracting(refused) : returnable)
  }

  /// Notes that an event has been parked after its last try.
  mutating func planRetry(of sequence: UInt64, after response: Response, at now: Int64) {
    unanswered?.sequences.insert(sequence)
    if response == .refused { refused.insert(sequence) }
    retryAt = retryAt ?? now + parkingMilliseconds
  }

  mutating func retryIfDue(at now: Int64) {
    guard let moment = retryAt, now >= moment else { return }
    // Its failing events have a share of its room, so they keep no others from it.
    if isCallback {
      unparkedAt = now
      return unparkAll()
    }
    let isCaughtUp = cursor.firstMissing(from: readPosition) > bounds.head
    guard ready.isEmpty, isCaughtUp || hasStoppedReading else { return }
    retryAt = nil
    retried.removeAll(through: cursor.floor)
    let sequences = returnable
    unpark(sequences)
    for range in sequences.ranges { retried.insert(range) }
  }

  /// Delivers all parked events again, with all their tries.
  mutating func unparkAll() {
    unpark(parked)
    for sequence in Array(retried.sequences) { renewTries(of: sequence) }
    retryAt = nil
  }

  private mutating func renewTries(of sequence: UInt64) {
    if let place = tracked.place(of: sequence) { tracked[place].deliveries = 0 }
    retried.remove(sequence)
  }

  private mutating func unpark(_ sequences: SequenceSet) {
    overflow = EntryAmount()
    guard !sequences.isEmpty else { return }
    var rest = UnansweredEvents()
    rest.sequences = returnable.subtracting(sequences)
    unanswered = rest
    callBack(sequences)
    parked = parked.subtracting(sequences)
    refused = refused.subtracting(sequences)
    retried = retried.subtracting(sequences)
    parkings = parkings.filter { !sequences.contains($0.key) }
    isParkedUnpersisted = true
  }
}
