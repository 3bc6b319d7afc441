import Primitives
import Raft

/// Holds back messages that a later one will probably replace. Each costs a turn of two threads on both members, and says
/// little:
///
/// - An append without entries only tells the commit index. The next one with entries tells it too.
/// - The acknowledgement of such an append repeats the previous one. It matters only if that one was lost.
package struct PatientMessages: Sendable {
  /// The applied state of other members may lag by this time. No caller waits for it.
  package static let newsMilliseconds: Int64 = 1
  package static let repetitionMilliseconds: Int64 = 10

  private struct Waiting {
    var message: Message
    var due: MonotonicTime
  }

  /// The term of everything below.
  private var term: Term = 0
  /// Appends without entries, at most one for each member.
  private var news: [Waiting] = []
  /// The last entry that this member has acknowledged; nil if there is none.
  private var acknowledged: LogIndex?
  private var repetition: Waiting?

  package init() {}

  /// The time at which a message has to leave; nil if none is waiting.
  package var nextDue: MonotonicTime? { news.reduce(repetition?.due) { min($0 ?? $1.due, $1.due) } }

  /// Removes the appends that can wait, and adds those that no longer can.
  /// - Parameter isAwaited: whether a member has to know the commit index at once.
  package mutating func sift(
    _ messages: inout [Message], term: Term, at now: MonotonicTime, isAwaited: (NodeID) -> Bool
  ) {
    enter(term)
    if messages.isEmpty, news.isEmpty { return }
    // A read waits until its index is applied.
    var readers: [NodeID] = []
    messages.removeAll { message in
      switch message.body {
      case .appendRequest(let append) where message.term == term: return holdsBack(message, append, at: now)
      case .readResponse: readers.append(message.to)
      default: break
      }
      return false
    }
    news.removeAll { waiting in
      let to = waiting.message.to
      guard waiting.due <= now || readers.contains(to) || isAwaited(to) else { return false }
      messages.append(waiting.message)
      return true
    }
  }

  private mutating func holdsBack(_ message: Message, _ append: AppendRequest, at now: MonotonicTime) -> Bool {
    let place = news.firstIndex { $0.message.to == message.to }
    guard append.entries.isEmpty else {
      if let place { news.remove(at: place) }
      return false
    }
    if let place {
      news[place].message = message
    } else {
      news.append(Waiting(message: message, due: now.advanced(byMilliseconds: Self.newsMilliseconds)))
    }
    return true
  }

  /// Leaves only the last of the acknowledgements, which includes the others, and none if it can wait. Adds the one that
  /// no longer can.
  package mutating func siftAcknowledgements(_ messages: inout [Message], term: Term, at now: MonotonicTime) {
    enter(term)
    var latest: (index: LogIndex, message: Message)?
    messages.removeAll { message in
      guard message.term == term, case .appendResponse(.matched(let index)) = message.body else { return false }
      if index >= latest?.index ?? 0 { latest = (index, message) }
      return true
    }
    if let latest, isNews(latest.message, upTo: latest.index, at: now) { messages.append(latest.message) }
    if let waiting = repetition, waiting.due <= now {
      repetition = nil
      messages.append(waiting.message)
    }
  }

  /// Returns whether the acknowledgement says something new. If not, it waits.
  private mutating func isNews(_ message: Message, upTo index: LogIndex, at now: MonotonicTime) -> Bool {
    if let acknowledged, index <= acknowledged {
      var repeated = message
      repeated.body = .appendResponse(.matched(acknowledged))
      let due = repetition?.due ?? now.advanced(byMilliseconds: Self.repetitionMilliseconds)
      repetition = Waiting(message: repeated, due: due)
      return false
    }
    acknowledged = index
    repetition = nil
    return true
  }

  private mutating func enter(_ term: Term) {
    guard term != self.term else { return }
    self = PatientMessages()
    self.term = term
  }
}
