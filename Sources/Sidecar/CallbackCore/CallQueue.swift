import DeliveryCore
import LeaseholdClientCore
import Primitives

package typealias ServerCall = LeaseholdClientCore.DeletionOrder

/// The calls for the evictions of one cache. `CacheState` decides their order, and the answers to the sidecar.
package struct CallQueue: Sendable {
  private struct Running {
    let order: ServerCall
    let startMilliseconds: Int64
    /// See `CallWindow.note`.
    let place: Int
  }

  package static let callsAtOnce = CallWindow.most
  /// The sidecar parks failing events beyond half of this number, so they leave room for the others.
  package static let maxHeldEvents = 4_096
  package static let acknowledgeWaitMilliseconds: Int64 = 60_000
  /// A question costs more than a quick call. So if a server answers within this time, the free places gather for as long as
  /// calls have run for less.
  private static let youngMilliseconds: Int64 = 10
  private static let filterBytes = 1 << 20

  var rules: CacheState
  var record = CallRecord()
  var window = CallWindow()
  /// The server has refused a connection. The next call waits until another one ends, or for the next look at the socket.
  var isHeld = false
  /// The sidecar has failed. The next question waits for the next look at the socket.
  var waitsForSidecar = false
  private(set) var round: CacheState.Round?
  private var epoch: String?
  private var confirming: [ServerCall] = []
  /// By sequence number.
  private var running: [UInt64: Running] = [:]
  private var parked = ParkedCalls()
  private var wasLastCallQuick = true

  init() {
    var bounds = CacheState.Bounds()
    bounds.renewalMilliseconds = Self.acknowledgeWaitMilliseconds / 3
    bounds.filterBytes = Self.filterBytes
    rules = CacheState(bounds)
  }

  var isFull: Bool { running.count + confirming.count >= window.size }
  var isIdle: Bool {
    let hasOpenRequests = !running.isEmpty || round != nil
    let hasNewsToSend = rules.isSubscribed && rules.hasNews
    return !hasOpenRequests && !hasNewsToSend
  }
  var oldestCall: (call: String, startMilliseconds: Int64)? {
    running.values.min { $0.startMilliseconds < $1.startMilliseconds }.map { ($0.order.text, $0.startMilliseconds) }
  }

  mutating func receive(_ messages: [StreamMessage]) {
    var events: [CacheEvent] = []
    for message in messages {
      switch message {
      case .hello(let present):
        // After a restore, the old numbers belong to other events.
        if epoch != present { restart() }
        epoch = present
      case .event(let event, let cancelled):
        if let cancelled { record.forgetFailure(of: cancelled) }
        events.append(event)
      }
    }
    rules.receive(events)
  }

  private mutating func restart() {
    var fresh = CallQueue()
    fresh.record = record
    fresh.record.forgetFailures()
    self = fresh
  }

  mutating func loseSubscription() {
    rules.loseSubscription()
    record.forgetFailures()
  }

  // MARK: Calls

  /// Claims as many calls as can begin at once. Returns the lines that ask whether they are due.
  mutating func beginConfirmation(atMilliseconds now: Int64) -> [String] {
    guard rules.isSubscribed, !isHeld, !waitsForSidecar, confirming.isEmpty else { return [] }
    let hasYoungCalls = running.values.contains { now - $0.startMilliseconds < Self.youngMilliseconds }
    // If those calls hang, the end of the round brings the next turn.
    if wasLastCallQuick, hasYoungCalls, round != nil { return [] }
    while !isFull, let order = rules.claimOrder() { confirming.append(order) }
    return confirming.map { EventAnswer.working($0.sequence).line }
  }

  /// `areDue` is nil if the sidecar has not told. Returns the calls to make now.
  mutating func endConfirmation(areDue: [Bool]?, atMilliseconds now: Int64) -> [ServerCall] {
    let asked = exchange(&confirming, with: [])
    guard let areDue, areDue.count == asked.count else {
      for order in asked.reversed() { rules.finish(order, .handedBack) }
      waitsForSidecar = true
      return []
    }
    var calls: [ServerCall] = []
    for (order, isDue) in zip(asked, areDue) {
      if !isDue {
        record.forgetFailure(of: order.sequence)
        rules.finish(order, .stale)
      } else if rules.decide(order, writtenSeconds: .min) {
        running[order.sequence] = Running(order: order, startMilliseconds: now, place: running.count + 1)
        calls.append(order)
      }
    }
    return calls
  }

  mutating func end(_ order: ServerCall, _ outcome: CallOutcome, atMilliseconds now: Int64) {
    guard let call = running[order.sequence], call.order.key == order.key else { return }
    running[order.sequence] = nil
    record.note(outcome, of: .evict, since: call.startMilliseconds, at: now)
    let tookMilliseconds = now - call.startMilliseconds
    window.note(outcome, place: call.place, tookMilliseconds: tookMilliseconds)
    wasLastCallQuick = tookMilliseconds < Self.youngMilliseconds
    switch outcome {
    case .answered(let answer) where answer.isSuccess || answer.status == 409:
      isHeld = false
      if record.forgetFailure(of: order.sequence) { parked.noteRecovery() }
      rules.finish(order, answer.isSuccess ? .deleted(bytes: 0) : .kept)
    case .answered, .broken:
      isHeld = false
      fail(order, outcome, .failed, at: now)
    case .refused:
      isHeld = true
      rules.finish(order, .handedBack)
    case .unanswered:
      // A server that hangs as a whole may carry out all its calls when it wakes. So it gets the same keys again, and no more.
      let isAlive = record.lastAnswerMilliseconds > call.startMilliseconds
      fail(order, outcome, isAlive ? .failed : .handedBack, at: now)
    }
  }

  private mutating func fail(_ order: ServerCall, _ outcome: CallOutcome, _ ending: CacheState.Ending, at now: Int64) {
    record.noteFailure(outcome, of: order.text, sequence: order.sequence, at: now)
    parked.note(failureCount: record.failureCount)
    rules.finish(order, ending)
  }

  // MARK: Answers to the sidecar

  /// `isDue` asks for a round even without news.
  mutating func beginRound(isDue: Bool, atMilliseconds now: Int64) -> CacheState.Round? {
    guard round == nil, rules.isSubscribed, !waitsForSidecar, isDue || rules.hasNews else { return nil }
    round = rules.beginRound(atMilliseconds: now)
    if parked.takeKick(at: now) { round?.answers.append(.kick) }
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

/// Asks for the events that the sidecar has parked because too many calls failed, once the server takes those again.
struct ParkedCalls: Sendable {
  private static let pauseMilliseconds: Int64 = 30_000

  private var mayHaveSome = false
  private var hasRecovered = false
  private var pause = Interval()

  mutating func note(failureCount: Int) {
    if failureCount >= CallQueue.maxHeldEvents / 2 { mayHaveSome = true }
  }

  /// A call that had failed has succeeded.
  mutating func noteRecovery() { hasRecovered = mayHaveSome }

  mutating func takeKick(at now: Int64) -> Bool {
    guard hasRecovered, pause.restart(after: Self.pauseMilliseconds, at: now) else { return false }
    mayHaveSome = false
    hasRecovered = false
    return true
  }
}

extension ServerCall {
  fileprivate var text: String { "POST /evict for \((key.text ?? "").quotedStart)" }
}
