import DeliveryCore
import Primitives

/// The questions that one janitor has asked the store. Each gets one answer: from the sidecar's memory, if the store is late.
package struct StoreContact: Sendable {
  /// One question of each kind is open at a time. A round rests for the first kind that has one.
  enum Purpose: CaseIterable {
    case victims
    case listedFiles
    case pins
    /// It names no entry.
    case news
  }

  private struct Open {
    let question: Question
    let askedAt: MonotonicTime
  }

  /// A store that takes longer for an answer counts as unreachable for `slowMilliseconds`.
  package static let briefMilliseconds: Int64 = 1_000
  private static let slowMilliseconds: Int64 = 5_000
  /// The store may know references that no file shows, so a cache that has some gives it more time.
  package static let longMilliseconds: Int64 = 10_000

  private(set) var slowStore = Pause()
  /// Whether the last answer has come from the store.
  private(set) var isAnswered = true
  /// The last answer that has, without its entries.
  private(set) var knowledge: Standings?
  /// The cache's settings give it references.
  var expectsReferences = false
  /// The disk cannot wait for a first answer, which might tell of references.
  var isBeyondHardMark = false
  /// See `OwnSpace.ranksReferences`.
  var ranksReferences = false
  private var open: [Purpose: Open] = [:]
  private var lastNumber = 0

  var mayHaveReferences: Bool { expectsReferences || knowledge?.hasReferences ?? !isBeyondHardMark }
  var awaitedNumber: Int? { Purpose.allCases.lazy.compactMap { open[$0]?.question.number }.first }

  func isOpen(_ purpose: Purpose) -> Bool { open[purpose] != nil }

  /// The question for news always goes to the store, because its answer ends an outage.
  private func isPatient(_ purpose: Purpose) -> Bool { mayHaveReferences && (isAnswered || purpose == .news) }

  mutating func ask(about keys: [Bytes], for purpose: Purpose, at now: MonotonicTime) -> SpaceAction {
    lastNumber += 1
    let needsReferrers = purpose == .victims || purpose == .news || !ranksReferences
    let decidesDeletions = purpose == .victims || purpose == .pins && needsReferrers
    let question = Question(
      number: lastNumber, keys: keys, decidesDeletions: decidesDeletions, needsReferrers: needsReferrers)
    open[purpose] = Open(question: question, askedAt: now)
    return isPatient(purpose) || slowStore.isOver(at: now) ? .ask(question) : .recall(question)
  }

  mutating func endOverdueQuestions(at now: MonotonicTime, into actions: inout [SpaceAction]) {
    for purpose in Purpose.allCases {
      guard let one = open[purpose] else { continue }
      let patience = isPatient(purpose) ? Self.longMilliseconds : Self.briefMilliseconds
      guard one.askedAt.advanced(byMilliseconds: patience) <= now else { continue }
      noteSlowness(at: now)
      actions.append(.recall(one.question))
    }
  }

  mutating func noteSlowness(at now: MonotonicTime) { slowStore.begin(milliseconds: Self.slowMilliseconds, at: now) }

  /// Returns what the question was for; nil if it is not open.
  mutating func close(_ number: Int, with standings: Standings) -> Purpose? {
    guard let purpose = open.first(where: { $0.value.question.number == number })?.key else { return nil }
    open[purpose] = nil
    isAnswered = standings.source != .memory
    if isAnswered {
      knowledge = standings
      knowledge?.entries = []
    }
    return purpose
  }
}
