import DequeModule

/// A leader's view of another member's log (thesis §3.5), and the limits for sending to it.
struct Peer: Sendable {
  enum Flow: Hashable, Sendable {
    /// The last common entry is not known, so only one append is under way at a time.
    case probe(isWaiting: Bool)
    /// Appends are sent without waiting for responses, as far as the window allows (thesis §10.2.1).
    case replicate
    /// The peer lacks entries that are dropped here. The shell has to transfer a state; until then the peer receives
    /// only heartbeats.
    case snapshot
  }

  /// How to continue after a peer has rejected an append.
  enum Refusal {
    /// Do nothing: the response is older than what is known.
    case outdated
    /// Try an earlier entry.
    case probe
    /// The peer has rejected even the oldest entry here, so it needs a state.
    case snapshot
  }

  let id: NodeID
  /// The last entry that is known to be durable on the peer.
  private(set) var match: LogIndex = 0
  /// The next entry to send.
  private(set) var next: LogIndex
  private(set) var flow = Flow.probe(isWaiting: false)
  private var window = InflightWindow()
  private var sentCommit: LogIndex = 0
  /// The peer was heard since the leader's last count.
  private(set) var isActive = true
  /// When this leader last heard from the peer; nil if it never did.
  private(set) var heardAt: Instant?
  /// The peer was heard between the last two counts.
  private(set) var wasActive = false
  /// The latest round of heartbeats that the peer has answered.
  private(set) var confirmedRound: UInt64 = 0
  /// The time when the latest of those rounds was sent that counts for a lease.
  private(set) var confirmedRoundSentAt: Instant?

  init(id: NodeID, next: LogIndex) {
    self.id = id
    self.next = next
  }

  enum Urgency {
    /// Only if there are entries to send.
    case entries
    /// Also without entries, if the peer does not know the commit index yet.
    case commit
    /// In any case: the response shows whether earlier messages have arrived.
    case probe
  }

  /// Returns the next append and counts it as sent; nil if there is nothing to send, or no room in the window.
  mutating func nextAppend(from log: borrowing RaftLog, limits: Configuration, _ urgency: Urgency) -> AppendRequest? {
    if flow == .probe(isWaiting: true) || flow == .snapshot { return nil }
    // The peer seems to lack entries that are dropped here. It may have them, though, if its response was lost.
    if next <= log.base.index { restartProbe(at: log.base.index + 1) }
    let previous = EntryID(index: next - 1, term: log.term(at: next - 1)!)
    var batch: (entries: [Entry], bytes: Int) = ([], 0)
    let isFull = flow == .replicate ? window.isFull(limits) : false
    if !isFull { batch = log.slice(from: next, maxBytes: limits.maxMessageBytes) }
    if batch.entries.isEmpty {
      switch urgency {
      case .entries: return nil
      case .commit: if sentCommit >= log.commitIndex { return nil }
      case .probe: break
      }
    }
    sentCommit = log.commitIndex
    if flow != .replicate {
      flow = .probe(isWaiting: true)
    } else if let last = batch.entries.last {
      next = last.index + 1
      window.add(last: last.index, bytes: batch.bytes)
    }
    return AppendRequest(previous: previous, entries: batch.entries, commit: log.commitIndex)
  }

  /// Continues after a state transfer: up to `index`, or nil if it has failed. The peer's next response shows what it
  /// has.
  mutating func finishSnapshot(index: LogIndex?) {
    guard flow == .snapshot else { return }
    restartProbe(at: max(match, index ?? 0) + 1)
    flow = .probe(isWaiting: true)
  }

  /// Assumes that unacknowledged messages are lost (thesis §10.2.1).
  mutating func loseContact() {
    if flow == .replicate { restartProbe(at: match + 1) }
  }

  /// The peer's log equals the leader's up to `index`. The leader's log starts after `base`.
  mutating func matched(_ index: LogIndex, base: LogIndex) {
    match = max(match, index)
    window.remove(through: match)
    switch flow {
    case .probe:
      // A response to an older message says nothing about the probe.
      guard index + 1 >= next else { return }
      flow = .replicate
      next = match + 1
    case .snapshot:
      guard match >= base else { return }
      flow = .replicate
      next = match + 1
    case .replicate:
      next = max(next, match + 1)
    }
  }

  /// The peer lacks the entry before the ones that were sent.
  mutating func mismatched(rejected: LogIndex, hint: EntryID, log: borrowing RaftLog) -> Refusal {
    switch flow {
    case .snapshot:
      return .outdated
    case .replicate:
      // A message was lost, unless the response is outdated.
      guard rejected > match else { return .outdated }
    case .probe:
      guard rejected == next - 1, rejected > 0 else { return .outdated }
      if rejected <= log.base.index {
        flow = .snapshot
        return .snapshot
      }
    }
    let meeting = log.newest(notBehind: min(hint.index, rejected - 1), termAtMost: hint.term)
    restartProbe(at: max(meeting.index, match, log.base.index) + 1)
    return .probe
  }

  private mutating func restartProbe(at index: LogIndex) {
    next = index
    flow = .probe(isWaiting: false)
    window = InflightWindow()
  }

  mutating func heard(at now: Instant) {
    isActive = true
    heardAt = now
  }

  mutating func startCount() {
    wasActive = isActive
    isActive = false
  }

  /// The peer has answered a heartbeat; `sentAt` is nil if that round is too old for a lease, or leases are off.
  mutating func confirm(_ round: UInt64, sentAt: Instant?) {
    confirmedRound = max(confirmedRound, round)
    if let sentAt { confirmedRoundSentAt = max(confirmedRoundSentAt ?? sentAt, sentAt) }
  }

  /// The peer is alive, so a probe without a response may be repeated.
  mutating func resumeProbe() {
    if case .probe = flow { flow = .probe(isWaiting: false) }
  }
}

/// The unacknowledged appends to one peer, oldest first.
struct InflightWindow: Sendable {
  private var messages: Deque<(last: LogIndex, bytes: Int)> = []
  private var bytes = 0

  func isFull(_ limits: Configuration) -> Bool {
    messages.count >= limits.maxInflightMessages || bytes >= limits.maxInflightBytes
  }

  mutating func add(last: LogIndex, bytes added: Int) {
    messages.append((last, added))
    bytes += added
  }

  /// Removes the appends that ended at or before `index`, because they have arrived.
  mutating func remove(through index: LogIndex) {
    while let first = messages.first, first.last <= index {
      bytes -= first.bytes
      messages.removeFirst()
    }
  }
}
