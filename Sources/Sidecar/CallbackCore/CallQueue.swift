import LeaseholdClientCore
import Primitives

package typealias ServerCall = DeletionOrder

package enum CallOutcome: Hashable, Sendable {
  case answered(status: Int)
  /// The server has not taken the connection, so it knows nothing of the call.
  case refused(reason: String)
  case unanswered
  case broken(reason: String)
}

/// The calls for the events of one subscription. `CacheState` decides their order, and the answers to the sidecar.
package struct CallQueue: Sendable {
  private struct Failure {
    let text: String
    let atMilliseconds: Int64
  }

  package static let callsAtOnce = CacheState.Bounds().deletionsAtOnce
  package static let callSeconds: Int64 = 60
  /// Postponed events count too, so many blobs that cannot be deleted still leave room for the others.
  package static let maxHeldEvents = 4_096
  package static let acknowledgeWaitMilliseconds: Int64 = 60_000
  /// `doctor` reports a server that lets a call wait for longer.
  static let slowMilliseconds: Int64 = 10_000
  /// An event that has failed comes again within this time, unless it has ended elsewhere.
  private static let failureMemoryMilliseconds: Int64 = 1_000_000
  /// A question costs more than a call. So the free places gather for as long as calls have run for less than this time.
  private static let youngMilliseconds: Int64 = 10
  private static let filterBytes = 1 << 20

  var rules: CacheState
  /// The server has refused a connection. The next call waits until another one ends, or for the next look at the socket.
  var isHeld = false
  /// The sidecar has failed. The next question waits for the next look at the socket.
  var waitsForSidecar = false
  private(set) var round: CacheState.Round?
  private var epoch: String?
  private var confirming: [ServerCall] = []
  /// By sequence number.
  private var running: [UInt64: (call: ServerCall, startMilliseconds: Int64)] = [:]
  private var failures: [UInt64: Failure] = [:]

  init() {
    var bounds = CacheState.Bounds()
    bounds.renewalMilliseconds = Self.acknowledgeWaitMilliseconds / 3
    bounds.filterBytes = Self.filterBytes
    rules = CacheState(bounds)
  }

  var hasFailures: Bool { !failures.isEmpty }
  var isFull: Bool { running.count + confirming.count == Self.callsAtOnce }
  var isConfirming: Bool { !confirming.isEmpty }
  var isIdle: Bool {
    let hasOpenRequests = !running.isEmpty || round != nil
    let hasNewsToSend = rules.isSubscribed && rules.hasNews
    return !hasOpenRequests && !hasNewsToSend
  }

  mutating func receive(_ messages: [StreamMessage]) {
    var events: [CacheEvent] = []
    for message in messages {
      switch message {
      case .hello(let present):
        // After a restore, the old numbers belong to other events.
        if epoch != present { self = CallQueue() }
        epoch = present
      case .event(let event, let cancelled):
        if let cancelled { failures[cancelled] = nil }
        events.append(event)
      }
    }
    rules.receive(events)
  }

  mutating func loseSubscription() {
    rules.loseSubscription()
    failures = [:]
  }

  // MARK: Calls

  /// Claims as many calls as can begin at once. Returns the lines that ask whether they are due.
  mutating func beginConfirmation(atMilliseconds now: Int64) -> [String] {
    guard rules.isSubscribed, !isHeld, !waitsForSidecar, confirming.isEmpty else { return [] }
    // If those calls hang, the end of the round brings the next turn.
    if round != nil, running.values.contains(where: { now - $0.startMilliseconds < Self.youngMilliseconds }) {
      return []
    }
    while let call = rules.claimOrder() { confirming.append(call) }
    return confirming.map { EventAnswer.working($0.sequence).line }
  }

  /// `areDue` is nil if the sidecar has not told. Returns the calls to make now.
  mutating func endConfirmation(areDue: [Bool]?, atMilliseconds now: Int64) -> [ServerCall] {
    let asked = exchange(&confirming, with: [])
    guard let areDue, areDue.count == asked.count else {
      for call in asked.reversed() { rules.finish(call, .handedBack) }
      waitsForSidecar = true
      return []
    }
    var calls: [ServerCall] = []
    for (call, isDue) in zip(asked, areDue) {
      if !isDue {
        failures[call.sequence] = nil
        rules.finish(call, .stale)
      } else if rules.decide(call, writtenSeconds: .min) {
        running[call.sequence] = (call, now)
        calls.append(call)
      }
    }
    return calls
  }

  /// `lastAnswer` is when the server has last answered anything.
  mutating func end(_ call: ServerCall, _ outcome: CallOutcome, lastAnswer: Int64, atMilliseconds now: Int64) {
    guard let (known, start) = running[call.sequence], known.key == call.key else { return }
    running[call.sequence] = nil
    func fail(_ text: String, _ ending: CacheState.Ending = .failed) {
      failures[call.sequence] = Failure(text: text, atMilliseconds: now)
      rules.finish(call, ending)
    }
    switch outcome {
    case .answered(200..<300):
      failures[call.sequence] = nil
      rules.finish(call, .deleted(bytes: 0))
    case .answered(409) where call.callPath == "/evict":
      failures[call.sequence] = nil
      rules.finish(call, .kept)
    case .answered(let status): fail("the server has answered \(call.text) with the status \(status)")
    case .broken(let reason): fail("\(call.text) has failed: \(reason)")
    case .refused:
      isHeld = true
      rules.finish(call, .handedBack)
    case .unanswered:
      // A server that hangs as a whole may carry out all its calls when it wakes. So it gets the same keys again, and no more.
      let isAlive = lastAnswer > start
      fail("the server has not answered \(call.text) within \(Self.callSeconds) s", isAlive ? .failed : .handedBack)
    }
  }

  /// The last failure that has not been made good, or the call that waits longest.
  mutating func problem(atMilliseconds now: Int64) -> String? {
    failures = failures.filter { now - $0.value.atMilliseconds < Self.failureMemoryMilliseconds }
    if let last = failures.values.max(by: { $0.atMilliseconds < $1.atMilliseconds }) { return last.text }
    guard let oldest = running.values.min(by: { $0.startMilliseconds < $1.startMilliseconds }) else { return nil }
    let waited = now - oldest.startMilliseconds
    return waited > Self.slowMilliseconds
      ? "the server has not answered \(oldest.call.text) for \(waited / 1_000) s" : nil
  }

  // MARK: Answers to the sidecar

  /// `isDue` asks for a round even without news.
  mutating func beginRound(isDue: Bool, atMilliseconds now: Int64) -> CacheState.Round? {
    guard round == nil, rules.isSubscribed, !waitsForSidecar, isDue || rules.hasNews else { return nil }
    round = rules.beginRound(atMilliseconds: now)
    // These blobs may have been deleted since they were listed. If not, the next listing has them.
    round?.reports.removeAll(where: \.needsLook)
    return round
  }

  /// Adoptions are not repeated, so that a store that refuses new entries holds up no answer.
  mutating func endRound(areAnswersSent: Bool) {
    guard var unsent = round.take() else { return }
    unsent.reports = []
    if areAnswersSent {
      unsent.answers = []
    } else {
      waitsForSidecar = true
    }
    rules.endRound(unsent: unsent, refused: [])
  }
}

extension ServerCall {
  private static let maxShownCharacters = 100

  fileprivate var text: String {
    "POST \(callPath) for \(String((key.text ?? "").prefix(Self.maxShownCharacters)).debugDescription)"
  }
}
