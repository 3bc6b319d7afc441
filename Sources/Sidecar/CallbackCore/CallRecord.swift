import DeliveryCore
import Primitives

/// Remembers how the calls to one server have gone, for `doctor`, `why`, the metrics and the log.
struct CallRecord: Sendable {
  private struct Failure {
    let call: String
    let outcome: CallOutcome
    let tries: Int
    let time: MonotonicTime
  }

  private struct TallyKey: Hashable {
    let kind: EventKind
    let status: CallOutcome.Status
  }

  /// `doctor` reports a server that lets a call wait for longer, or that has had no success for so long when a call fails.
  private static let patience: Duration = .seconds(10)
  /// An event that has failed comes again within this time, unless it has ended elsewhere.
  private static let failureMemory: Duration = .seconds(1_000)
  private static let maxFailures: Int = 4_096
  private static let maxToldFailures: Int = 16
  private static let warningPause: Duration = .seconds(60)
  private static let retryRemedy: String =
    "see the server's log; the call is repeated until the server answers with 2xx"

  /// By sequence number.
  private var failures: [UInt64: Failure] = [:]
  /// The first connection that the server has refused since its last answer.
  private var refusal: (reason: String, time: MonotonicTime)?
  private var tallies: [(key: TallyKey, tally: CallbackReport.Tally)] = []
  private var warnings: [CallbackReport.Problem.Code: MonotonicTime] = [:]
  private var lastWarning: CallbackReport.Problem.Code?
  private var lastAnswer: MonotonicTime?
  private var lastSuccess: MonotonicTime?

  var hasFailures: Bool { !failures.isEmpty }

  func hasFailed(_ sequence: UInt64) -> Bool { hasFailures && failures[sequence] != nil }
  func hasAnswered(since time: MonotonicTime) -> Bool { lastAnswer.map { $0 > time } ?? false }

  mutating func note(_ outcome: CallOutcome, of kind: EventKind, since start: MonotonicTime, at now: MonotonicTime) {
    switch outcome {
    case .answered, .broken: noteAnswer(at: now)
    case .refused(let reason): refusal = refusal ?? (reason, now)
    case .unanswered: break
    }
    let key: TallyKey = TallyKey(kind: kind, status: outcome.status)
    let index: Int = tallies.firstIndex { $0.key == key } ?? tallies.count
    if index == tallies.count { tallies.append((key, .init(kind: kind.rawValue, status: key.status.label))) }
    tallies[index].tally.count += 1
    tallies[index].tally.milliseconds += now.milliseconds - start.milliseconds
  }

  mutating func noteAnswer(at now: MonotonicTime) {
    lastAnswer = now
    refusal = nil
  }

  mutating func noteSuccess(of sequence: UInt64, at now: MonotonicTime) {
    lastSuccess = now
    forgetFailure(of: sequence)
  }

  mutating func noteFailure(_ outcome: CallOutcome, of call: Call, at now: MonotonicTime) {
    let earlier: Failure? = failures[call.sequence]
    guard earlier != nil || failures.count < Self.maxFailures else { return }
    failures[call.sequence] = Failure(call: call.text, outcome: outcome, tries: (earlier?.tries ?? 0) + 1, time: now)
  }

  mutating func forgetFailure(of sequence: UInt64) { if hasFailures { failures[sequence] = nil } }

  mutating func forgetFailures(through last: UInt64 = .max) { failures = failures.filter { $0.key > last } }

  mutating func forgetRefusal() { refusal = nil }

  /// `oldest` is the open call that has begun first.
  mutating func update(
    _ report: inout CallbackReport, socket: SocketLook?, oldest: CallQueue.Place?, at now: MonotonicTime,
    into news: inout [CallbackNews]
  ) {
    failures = failures.filter { now - $0.value.time < Self.failureMemory }
    report.tallies = tallies.map(\.tally)
    report.failures = failures.sorted { $0.key < $1.key }.prefix(Self.maxToldFailures).map {
      .init(sequence: $0.key, tries: $0.value.tries, reason: $0.value.outcome.sentence(about: "the call"))
    }
    report.calls = problem(socket: socket, oldest: oldest, at: now)
    guard let problem = report.calls else {
      if lastWarning.take() != nil { news.append(.recovery) }
      return
    }
    let isRecent: Bool = warnings[problem.code].map { now - $0 < Self.warningPause } ?? false
    guard problem.code != lastWarning, !isRecent else { return }
    news.append(.calls(problem))
    warnings[problem.code] = now
    lastWarning = problem.code
  }

  private func problem(socket: SocketLook?, oldest: CallQueue.Place?, at now: MonotonicTime) -> CallbackReport.Problem?
  {
    if case .unusable(let problem)? = socket { return problem }
    // A busy server drops a connection now and then.
    let isAmongSuccesses: Bool = lastSuccess.map { now - $0 < Self.patience } ?? false
    let lasting: [Failure] = failures.values.filter { $0.tries > 1 || !isAmongSuccesses }
    if let last = lasting.max(by: { $0.time < $1.time }) {
      return .init(last.outcome.sentence(about: last.call), remedy: Self.retryRemedy, code: .failingCall)
    }
    if let oldest, case let waited = now - oldest.begunAt, waited > Self.patience {
      let reason: String = "the server has not answered \(oldest.call.text) for \(waited.components.seconds) s"
      return .init(reason, remedy: Self.retryRemedy, code: .failingCall)
    }
    guard let refusal, now - refusal.time > Self.patience else { return nil }
    let reason: String = "the server takes no connection (\(refusal.reason))"
    return .init(reason, remedy: "restart the server if it hangs", code: .noConnection)
  }
}

/// A line for the sidecar's log.
package enum CallbackNews: Hashable, Sendable {
  case calls(CallbackReport.Problem)
  case disk(CallbackReport.Problem)
  case recovery
}
