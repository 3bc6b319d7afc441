/// The `wip` requests of one subscriber whose answers wait for a read of the store.
///
/// `SubscriberState` gives only a provisional answer. It learns of a cancel when it reaches it in the journal, which is
/// after the whole backlog. And it does not know the events that were delivered before a restart, or by another sidecar.
package struct PendingConfirmations: Sendable {
  package typealias Question = (request: UInt64, sequence: UInt64)

  private var pending: [UInt64: (sequence: UInt64, provisional: EventMessage?)] = [:]
  private var unread: [Question] = []
  private var isReading = false

  package init() {}

  /// Returns true if the caller has to start the rounds.
  package mutating func add(_ request: UInt64, for sequence: UInt64) -> Bool {
    pending[request] = (sequence, nil)
    unread.append((request, sequence))
    defer { isReading = true }
    return !isReading
  }

  /// Keeps a provisional answer. Returns false for the answer to any other request.
  package mutating func holdBack(_ answer: EventMessage, to request: UInt64) -> Bool {
    pending[request]?.provisional = answer
    return pending[request] != nil
  }

  /// The questions for the next read; nil ends the rounds.
  package mutating func nextRound() -> [Question]? {
    isReading = !unread.isEmpty
    defer { unread = [] }
    return isReading ? unread : nil
  }

  /// Ends a request, and returns its provisional answer; nil if it has ended before.
  package mutating func take(_ request: UInt64) -> EventMessage? { pending.removeValue(forKey: request)?.provisional }

  /// Ends the requests whose events this op settles. The subscriber has not waited for their answers, and the read might
  /// already see the effect of the op.
  package mutating func take(overtakenBy op: SubscriberOp) -> [(request: UInt64, provisional: EventMessage)] {
    guard !pending.isEmpty, op.lastSettled != nil else { return [] }
    let requests = pending.filter { op.settles($0.value.sequence) }.keys.sorted()
    return requests.compactMap { request in take(request).map { (request, $0) } }
  }
}
