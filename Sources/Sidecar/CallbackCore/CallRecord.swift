import DeliveryCore
import Primitives

/// Remembers how the calls of one subscriber have gone, for `doctor`, `why`, the metrics and the log.
struct CallRecord: Sendable {
  private struct Failure {
    let call: String
    let outcome: CallOutcome
    let tries: Int
    let atMilliseconds: Int64
  }

  /// `doctor` reports a server that lets a call wait for longer.
  private static let slowMilliseconds: Int64 = 10_000
  /// An event that has failed comes again within this time, unless it has ended elsewhere.
  private static let failureMemoryMilliseconds: Int64 = 1_000_000
  private static let maxFailures = 4_096
  private static let maxToldFailures = 16
  private static let warningMilliseconds: Int64 = 60_000
  private static let retryRemedy = "see the server's log; the call is repeated until the server answers with 2xx"

  /// By sequence number.
  private var failures: [UInt64: Failure] = [:]
  /// The first connection that the server has refused since its last answer.
  private var refusal: (reason: String, atMilliseconds: Int64)?
  private var tallies: [CallbackReport.Tally] = []
  /// By remedy, which is the same for all problems of one kind.
  private var warnings: [String: Interval] = [:]
  private var warnedRemedy: String?
  private(set) var lastAnswerMilliseconds = Int64.min

  var failureCount: Int { failures.count }

  mutating func note(_ outcome: CallOutcome, of kind: EventKind, since start: Int64, at now: Int64) {
    switch outcome {
    case .answered, .broken: noteAnswer(at: now)
    case .refused(let reason): refusal = refusal ?? (reason, now)
    case .unanswered: break
    }
    let status = outcome.status
    let place = tallies.firstIndex { $0.kind == kind.rawValue && $0.status == status } ?? tallies.count
    if place == tallies.count { tallies.append(.init(kind: kind.rawValue, status: status)) }
    tallies[place].count += 1
    tallies[place].milliseconds += now - start
  }

  mutating func noteAnswer(at now: Int64) {
    lastAnswerMilliseconds = now
    refusal = nil
  }

  mutating func noteFailure(_ outcome: CallOutcome, of call: String, sequence: UInt64, at now: Int64) {
    let earlier = failures[sequence]
    guard earlier != nil || failures.count < Self.maxFailures else { return }
    failures[sequence] = Failure(call: call, outcome: outcome, tries: (earlier?.tries ?? 0) + 1, atMilliseconds: now)
  }

  /// Returns whether that event had failed.
  @discardableResult
  mutating func forgetFailure(of sequence: UInt64) -> Bool { failures.removeValue(forKey: sequence) != nil }

  mutating func forgetFailures() { failures = [:] }

  mutating func forgetRefusal() { refusal = nil }

  /// `oldest` is the open call that has begun first.
  mutating func update(
    _ report: inout CallbackReport, socket: SocketLook?, oldest: (call: String, startMilliseconds: Int64)?,
    at now: Int64, into news: inout [CallbackNews]
  ) {
    failures = failures.filter { now - $0.value.atMilliseconds < Self.failureMemoryMilliseconds }
    report.tallies = tallies
    report.failures = failures.keys.sorted().prefix(Self.maxToldFailures).compactMap { sequence in
      failures[sequence].map {
        .init(sequence: sequence, tries: $0.tries, reason: $0.outcome.sentence(about: "the call"))
      }
    }
    report.calls = problem(socket: socket, oldest: oldest, at: now)
    guard let problem = report.calls else {
      if warnedRemedy.take() != nil { news.append(.recovery) }
      return
    }
    guard problem.remedy != warnedRemedy else { return }
    guard warnings[problem.remedy, default: Interval()].restart(after: Self.warningMilliseconds, at: now) else {
      return
    }
    news.append(.calls(problem))
    warnedRemedy = problem.remedy
  }

  private func problem(socket: SocketLook?, oldest: (call: String, startMilliseconds: Int64)?, at now: Int64)
    -> CallbackReport.Problem?
  {
    if case .unusable(let problem)? = socket { return problem }
    if let last = failures.values.max(by: { $0.atMilliseconds < $1.atMilliseconds }) {
      return .init(last.outcome.sentence(about: last.call), remedy: Self.retryRemedy)
    }
    if let oldest, case let waited = now - oldest.startMilliseconds, waited > Self.slowMilliseconds {
      return .init("the server has not answered \(oldest.call) for \(waited / 1_000) s", remedy: Self.retryRemedy)
    }
    guard let refusal, now - refusal.atMilliseconds > Self.slowMilliseconds else { return nil }
    return .init("the server takes no connection (\(refusal.reason))", remedy: "restart the server if it hangs")
  }
}

/// A line for the sidecar's log.
package enum CallbackNews: Hashable, Sendable {
  case calls(CallbackReport.Problem)
  case disk(CallbackReport.Problem)
  case recovery
}
