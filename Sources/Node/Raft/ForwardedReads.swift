// Reads on a follower (thesis §6.4, last paragraph): it asks its leader for an index. Only one request is under way at
// a time, for all reads that were waiting when it was sent. It is repeated if no response arrives, so a lost message
// costs time but no memory.

struct ForwardedReads: Sendable {
  /// Reads that will share the next request.
  var waiting: [UInt64] = []
  /// Reads that wait for the response to `request`.
  var inFlight: [UInt64] = []
  /// Identifies the request. It is random, because the response may arrive very late, even after a restart of this
  /// member.
  var request: UInt64 = 0
  var sentAt = Instant(milliseconds: 0)
}

extension RaftCore {
  mutating func forwardRead(_ context: UInt64, at now: Instant, into output: inout Output) {
    guard case .follower(var following) = state, let leader = following.leader else {
      output.refusedReads.append(context)
      return
    }
    following.reads.waiting.append(context)
    askLeader(leader, for: &following.reads, at: now, into: &output)
    state = .follower(following)
  }

  private mutating func askLeader(
    _ leader: NodeID, for reads: inout ForwardedReads, at now: Instant, into output: inout Output
  ) {
    guard reads.inFlight.isEmpty, !reads.waiting.isEmpty else { return }
    swap(&reads.inFlight, &reads.waiting)
    reads.request = generator.next()
    reads.sentAt = now
    output.sendNow.append(message(to: leader, .readRequest(context: reads.request)))
  }

  /// Called when the leader has sent a heartbeat. Repeats a request that is older than a heartbeat interval.
  mutating func repeatForwardedRead(at now: Instant, into output: inout Output) {
    guard case .follower(var following) = state, let leader = following.leader, !following.reads.inFlight.isEmpty,
      now >= following.reads.sentAt.advanced(byMilliseconds: configuration.heartbeatInterval)
    else { return }
    following.reads.sentAt = now
    output.sendNow.append(message(to: leader, .readRequest(context: following.reads.request)))
    state = .follower(following)
  }

  /// Handles the leader's response; `index` is nil if it has refused.
  mutating func finishReads(_ request: UInt64, index: LogIndex?, at now: Instant, into output: inout Output) {
    guard case .follower(var following) = state, !following.reads.inFlight.isEmpty,
      following.reads.request == request
    else { return }
    if let index {
      for context in following.reads.inFlight { output.readStates.append((context, index)) }
    } else {
      output.refusedReads += following.reads.inFlight
    }
    following.reads.inFlight = []
    if let leader = following.leader { askLeader(leader, for: &following.reads, at: now, into: &output) }
    state = .follower(following)
  }

  /// Refuses all waiting reads, because this member steps down or no longer knows a leader.
  mutating func refuseReads(into output: inout Output) {
    switch state {
    case .leader(let leadership):
      for reader in leadership.reads.readers {
        switch reader {
        case .local(let context): output.refusedReads.append(context)
        case .follower(let follower, let context):
          output.sendNow.append(message(to: follower, .readRefused(context: context)))
        }
      }
    case .follower(let following):
      output.refusedReads += following.reads.inFlight + following.reads.waiting
    case .preCandidate, .candidate:
      break
    }
  }
}
