extension RaftCore {
  /// Compares terms (thesis §3.3) and calls the handler for the message.
  mutating func receive(_ message: Message, at now: Instant, into output: inout Output) {
    guard message.to == configuration.id, message.from != configuration.id, message.from != 0 else { return }
    // Reveal no term that this member could lose in a crash and then lead a second time.
    if case .leader(let leadership) = state, leadership.isUnheard, message.term <= term { return }
    if message.term > term, !adopts(message, at: now, into: &output) { return }
    if message.term < term {
      answerStale(message, into: &output)
      return
    }
    if let loss = loss(provenBy: message) {
      output.loss = loss
      return
    }
    switch message.body {
    case .voteRequest(let request): handle(request, message, at: now, into: &output)
    case .voteResponse(let response): handle(response, message, at: now, into: &output)
    case .appendRequest(let request): handle(request, from: message.from, at: now, into: &output)
    case .appendResponse(let response): handle(response, from: message.from, at: now, into: &output)
    case .heartbeat(let heartbeat): handle(heartbeat, from: message.from, at: now, into: &output)
    case .heartbeatResponse(let response): handle(response, from: message.from, at: now, into: &output)
    case .timeoutNow: succeed(message.from, at: now, into: &output)
    case .snapshot(let mark): handle(mark, from: message.from, at: now, into: &output)
    case .readRequest(let context): readIndex(context, for: message.from, at: now, into: &output)
    case .readResponse(let context, let index): finishReads(context, index: index, at: now, into: &output)
    case .readRefused(let context): finishReads(context, index: nil, at: now, into: &output)
    }
  }

  /// Enters the message's later term. Exceptions are pre-votes, whose term has not started, and vote requests while a
  /// leader is heard. Returns false if the message has to be ignored.
  private mutating func adopts(_ message: Message, at now: Instant, into output: inout Output) -> Bool {
    switch message.body {
    case .voteRequest(let request) where request.isPreVote:
      return true
    case .voteResponse(let response) where response.isPreVote && response.isGranted:
      return true
    case .voteRequest(let request):
      if configuration.checkQuorum, !request.isTransfer, hearsLeader(at: now) { return false }
      becomeFollower(term: message.term, leader: nil, at: now, into: &output)
    case .appendRequest, .heartbeat, .snapshot, .timeoutNow, .readResponse:
      becomeFollower(term: message.term, leader: message.from, at: now, into: &output)
    case .voteResponse, .appendResponse, .heartbeatResponse, .readRequest, .readRefused:
      becomeFollower(term: message.term, leader: nil, at: now, into: &output)
    }
    return true
  }

  /// Answers requests of an earlier term with the current term. Ignores responses of an earlier term.
  private mutating func answerStale(_ stale: Message, into output: inout Output) {
    switch stale.body {
    case .voteRequest(let request):
      let answer = VoteResponse(isPreVote: request.isPreVote, isGranted: false)
      output.sendNow.append(message(to: stale.from, .voteResponse(answer)))
    case .appendRequest(let request):
      let answer = AppendResponse.mismatch(rejected: request.previous.index, hint: log.last)
      output.sendNow.append(message(to: stale.from, .appendResponse(answer)))
    case .heartbeat:
      output.sendNow.append(message(to: stale.from, .heartbeatResponse(HeartbeatResponse(readRound: 0))))
    case .snapshot(let mark):
      let answer = AppendResponse.mismatch(rejected: mark.last.index, hint: log.last)
      output.sendNow.append(message(to: stale.from, .appendResponse(answer)))
    case .readRequest(let context):
      output.sendNow.append(message(to: stale.from, .readRefused(context: context)))
    case .voteResponse, .appendResponse, .heartbeatResponse, .timeoutNow, .readResponse, .readRefused:
      break
    }
  }
}
