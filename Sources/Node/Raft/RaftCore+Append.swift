// The follower's side of AppendEntries and of heartbeats (thesis §3.5).

extension RaftCore {
  mutating func handle(_ request: AppendRequest, from leader: NodeID, at now: Instant, into output: inout Output) {
    guard !state.isLeader, request.isWellFormed(term: term) else { return }
    becomeFollower(term: term, leader: leader, at: now, into: &output)
    if request.previous.index < log.commitIndex {
      // An old message. Committed entries equal the leader's log in any case.
      acknowledge(log.commitIndex, to: leader, into: &output)
      return
    }
    guard log.contains(request.previous) else {
      let hint = log.newest(notBehind: request.previous.index, termAtMost: request.previous.term)
      let answer = AppendResponse.mismatch(rejected: request.previous.index, hint: hint)
      output.sendNow.append(message(to: leader, .appendResponse(answer)))
      return
    }
    let isChange = merge(request.entries, into: &output)
    let match = request.previous.index + LogIndex(request.entries.count)
    if isChange {
      refreshStanding()
      resetElectionDeadline(now)
    }
    _ = commit(through: min(request.commit, match))
    acknowledge(match, to: leader, into: &output)
  }

  /// Appends the entries that are missing here. Entries that this log already has stay, because an old, shorter message
  /// must not truncate it. Returns true if the membership has changed.
  private mutating func merge(_ entries: [Entry], into output: inout Output) -> Bool {
    guard let fresh = entries.firstIndex(where: { log.term(at: $0.index) != $0.term }) else { return false }
    var isChange = false
    let first = entries[fresh].index
    if first <= log.lastIndex {
      log.truncate(from: first)
      isChange = memberships.truncate(from: first)
      // Entries that are appended and removed within one output are neither written nor acknowledged.
      output.persist.entries.removeAll { $0.index >= first }
      output.sendAfterPersist.removeAll { ($0.waitsFor.entry?.index ?? 0) >= first }
    }
    for entry in entries[fresh...] {
      log.append(entry)
      output.persist.entries.append(entry)
      if memberships.append(entry) { isChange = true }
    }
    return isChange
  }

  /// Acknowledges that this log equals the leader's up to `index`. The message leaves when that part is durable.
  func acknowledge(_ index: LogIndex, to leader: NodeID, into output: inout Output) {
    let entry = log.term(at: index).map { EntryID(index: index, term: $0) }
    hold(message(to: leader, .appendResponse(.matched(index))), entry: entry, into: &output)
  }

  /// The response depends on nothing that has to be durable. It says that this member had entered no later term when
  /// the heartbeat arrived, and votes in later terms leave only when they are durable. So a slow disk does not make the
  /// leader believe that it has lost its quorum.
  mutating func handle(_ heartbeat: Heartbeat, from leader: NodeID, at now: Instant, into output: inout Output) {
    guard !state.isLeader else { return }
    becomeFollower(term: term, leader: leader, at: now, into: &output)
    _ = commit(through: heartbeat.commit)
    let answer = HeartbeatResponse(readRound: heartbeat.readRound)
    output.sendNow.append(message(to: leader, .heartbeatResponse(answer)))
    repeatForwardedRead(at: now, into: &output)
  }
}

extension AppendRequest {
  /// Whether the entries are contiguous and none has a later term than the message.
  func isWellFormed(term: Term) -> Bool {
    var last = previous
    for entry in entries {
      guard entry.index == last.index &+ 1, entry.term >= last.term, entry.term <= term else { return false }
      last = EntryID(index: entry.index, term: entry.term)
    }
    return last.term <= term
  }
}
