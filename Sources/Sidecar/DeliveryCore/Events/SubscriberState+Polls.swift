/// Takes back the events of a connection that has not passed them on, so that they need not wait for `ackwait`.
///
/// A proxy may hide that its client has given up: HAProxy keeps the request open, and drops the answer. So an answer that
/// ends a wait is in doubt. If the subscriber polls again without a word on any of its events, it gets them once more.
extension SubscriberState {
  /// The events of the last poll that has got any.
  struct PollAnswer: Sendable {
    let connection: UInt64
    let isInDoubt: Bool
    var sequences: [UInt64] = []
  }

  mutating func noteDelivery(of sequence: UInt64, to attachment: Attachment) {
    guard attachment.kind != .stream else { return }
    if pollAnswer?.connection != attachment.connection {
      pollAnswer = PollAnswer(connection: attachment.connection, isInDoubt: attachment.hasWaited)
    }
    pollAnswer?.sequences.append(sequence)
  }

  /// Called for a new poll, while `lastKind` is still that of the connection before it.
  mutating func takeBackBeforePoll() {
    if lastKind == .stream {
      for sequence in Array(trackedSequences.sequences) where isDelivered(sequence) { makeReady(sequence) }
    } else if pollAnswer?.isInDoubt == true {
      takeBackPollAnswer()
    }
  }

  mutating func takeBackPollAnswer() {
    guard let sequences = pollAnswer.take()?.sequences, !sequences.contains(where: isAnswered) else { return }
    for sequence in sequences where isDelivered(sequence) { makeReady(sequence) }
  }

  func isDelivered(_ sequence: UInt64) -> Bool {
    if case .delivered? = phase(of: sequence) { true } else { false }
  }

  private func isAnswered(_ sequence: UInt64) -> Bool {
    switch phase(of: sequence) {
    case nil, .backingOff, .settling: true
    case .ready, .verifying, .delivered, .cancelled: false
    }
  }
}
