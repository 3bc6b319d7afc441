import Primitives
import Raft

// Linearizable reads: the leader confirms an index, and readers are answered when that index is applied here (thesis
// §6.4).

/// Waiting readers, in groups that share one request to the leader.
package struct ReadTable: Sendable {
  package struct Reader: Sendable {
    package var ticket: ReadTicket
    package var deadline: MonotonicTime
  }

  package struct Group: Sendable {
    package var readers: [Reader]
    package var askedAt: MonotonicTime
    package var term: Term
    /// Set when the leader has confirmed the read.
    package var index: LogIndex?
  }

  package private(set) var unasked: [Reader] = []
  package private(set) var asked: [UInt64: Group] = [:]
  private var lastContext: UInt64 = 0
  /// Number of requests that were repeated because no response had arrived.
  private(set) var repetitions = 0
  /// Earliest time for the next request after a refusal.
  private var askAgainAt: MonotonicTime?

  package init() {}

  package var isEmpty: Bool { unasked.isEmpty && asked.isEmpty }

  package mutating func add(_ ticket: ReadTicket, deadline: MonotonicTime) {
    unasked.append(Reader(ticket: ticket, deadline: deadline))
  }

  /// Returns the context of the next request, for all readers that are not part of one yet; nil if none may be sent
  /// now. A follower has only one request under way per term. Readers that arrive meanwhile share the next one, so
  /// under load there is one message per round trip. A leader asks itself, which costs nothing.
  package mutating func ask(at now: MonotonicTime, term: Term, isLeader: Bool) -> UInt64? {
    guard !unasked.isEmpty, (askAgainAt.map { $0 <= now } ?? true) else { return nil }
    guard isLeader || !isAsking(term: term) else { return nil }
    askAgainAt = nil
    lastContext += 1
    asked[lastContext] = Group(readers: unasked, askedAt: now, term: term)
    unasked = []
    return lastContext
  }

  /// Whether a request to the leader of this term has no response yet.
  package func isAsking(term: Term) -> Bool { asked.values.contains { $0.index == nil && $0.term == term } }

  package mutating func confirm(_ context: UInt64, at index: LogIndex) { asked[context]?.index = index }

  package mutating func refuse(_ context: UInt64, askAgainAt moment: MonotonicTime) {
    guard let group = asked.removeValue(forKey: context) else { return }
    unasked += group.readers
    askAgainAt = moment
  }

  package mutating func takeAnswered(applied index: LogIndex) -> [Reader] {
    if asked.isEmpty { return [] }
    var answered: [Reader] = []
    for (context, group) in asked where (group.index ?? .max) <= index {
      asked[context] = nil
      answered += group.readers
    }
    return answered
  }

  /// Requests without a response since `moment` are repeated, because they or their responses may be lost.
  package mutating func forget(askedBefore moment: MonotonicTime) {
    for (context, group) in asked where group.index == nil && group.askedAt < moment {
      asked[context] = nil
      unasked += group.readers
      repetitions += 1
    }
  }

  package mutating func takeExpired(at now: MonotonicTime) -> [Reader] {
    var expired = unasked.filter { $0.deadline <= now }
    unasked.removeAll { $0.deadline <= now }
    for context in asked.keys {
      expired += asked[context]!.readers.filter { $0.deadline <= now }
      asked[context]!.readers.removeAll { $0.deadline <= now }
      if asked[context]!.readers.isEmpty { asked[context] = nil }
    }
    return expired
  }
}

extension MemberCore {
  /// Whether new readers have to wait for the response to an earlier request.
  package var isAskingForReads: Bool { reads.isAsking(term: raft.term) }

  mutating func askForReads(at now: MonotonicTime) {
    guard isLeader || raft.leader != nil, let context = reads.ask(at: now, term: raft.term, isLeader: isLeader)
    else { return }
    step(.readIndex(context: context), at: now)
  }

  mutating func settleReads(at now: MonotonicTime) {
    for (context, index) in output.raft.readStates { reads.confirm(context, at: index) }
    for context in output.raft.refusedReads {
      reads.refuse(context, askAgainAt: now.advanced(byMilliseconds: settings.heartbeatIntervalMilliseconds))
    }
    for reader in reads.takeAnswered(applied: applied.index) { output.reads.append((reader.ticket, nil)) }
    // The response has arrived, so the next request may be sent.
    if !isLeader { askForReads(at: now) }
  }

  mutating func timeOutReads(at now: MonotonicTime) {
    reads.forget(askedBefore: now.advanced(byMilliseconds: -UpkeepSchedule.resendMilliseconds))
    for reader in reads.takeExpired(at: now) {
      output.reads.append((reader.ticket, .timedOut))
    }
  }
}
