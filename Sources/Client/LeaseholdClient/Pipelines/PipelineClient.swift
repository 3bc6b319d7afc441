import FoundationEssentials
import LeaseholdClientCore
import Logging
import Primitives
import TextFormats

/// The cancels and the manual confirmations of a CI engine.
///
/// All calls survive a restart of the node. A client needs neither a start nor a shutdown. Let all tasks share one
/// client: it has at most 32 connections to a member, however many calls wait.
public struct PipelineClient: Sendable {
  /// The sidecar cuts a longer question.
  private static let maxQuestionBytes = 4_096

  private let calls: SidecarCalls
  private let retryTime: Duration
  private let problems: ProblemLog
  private let waits: SharedWaits

  /// Creates a client, without connecting.
  ///
  /// - Parameters:
  ///   - address: The sidecar's API.
  ///   - retryTime: For how long a call tries again before it throws ``LeaseholdError/Kind/unavailable``.
  ///   - logger: Gets one line for each outage.
  public init(
    at address: SidecarAddress, retryingFor retryTime: Duration = .seconds(60),
    logger: Logger = Logger(label: "leasehold")
  ) {
    calls = SidecarCalls(address)
    self.retryTime = retryTime
    problems = ProblemLog(logger)
    waits = SharedWaits(calls, problems: problems)
  }

  /// Runs `operation`, and cancels its task when the pipeline is cancelled. It has ended when this call returns.
  ///
  /// The operation starts only after the sidecar has said that the pipeline is not cancelled. No later outage stops it.
  ///
  /// - Throws: ``PipelineCancelled``, the operation's own error, or a ``LeaseholdError`` if it has not started.
  public func run<Value: Sendable>(
    _ pipeline: String, operation: @escaping @Sendable () async throws -> Value
  ) async throws -> Value {
    let path = try Self.path("pipelines", pipeline)
    if let cancel = Self.cancel(of: pipeline, in: try await send("GET", path)) { throw cancel }
    return try await withThrowingTaskGroup(of: Value?.self) { group in
      group.addTask { .some(try await operation()) }
      group.addTask {
        if let cancel = await nextCancel(of: pipeline, at: path) { throw cancel }
        return .none
      }
      defer { group.cancelAll() }
      for try await case .some(let value) in group { return value }
      throw CancellationError()
    }
  }

  /// Cancels a pipeline for seven days, and rejects its open confirmations.
  public func cancel(_ pipeline: String, by: String = "", note: String = "") async throws(LeaseholdError) {
    let path = try Self.path("pipelines", pipeline)
    try await send("POST", path + "/cancel", ["by": by, "note": note], idempotencyKey: UUID().uuidString)
  }

  /// Asks for a manual confirmation, and waits for its outcome.
  ///
  /// Give each question a new ID. The confirmation stays open if this task is cancelled, and the same call joins it again.
  ///
  /// - Parameters:
  ///   - id: The name by which people approve or reject it.
  ///   - question: What is to be approved.
  ///   - pipeline: A pipeline whose cancel rejects the confirmation.
  ///   - timeout: The time for a decision, from one second on. This call outlasts any outage within it.
  ///   - resuming: Whether an approval from before this call counts. An engine that asks again after its own restart needs it.
  /// - Throws: ``LeaseholdError/Kind/conflict`` if the ID has another question, another pipeline or an earlier approval.
  public func confirm(
    _ id: String, question: String = "", pipeline: String? = nil, timeout: Duration, resuming: Bool = false
  ) async throws(LeaseholdError) -> Confirmation {
    let path = try Self.path("confirmations", id)
    guard question.utf8.count <= Self.maxQuestionBytes else {
      throw LeaseholdError(.invalidArgument, "the question of \(id) has more than \(Self.maxQuestionBytes) bytes")
    }
    var fields = ["timeout": "\(timeout.attoseconds / Duration.milliseconds(1).attoseconds)ms", "note": question]
    fields["pipeline"] = pipeline
    var answer: JSONValue
    do {
      answer = try await send("PUT", path, fields)
    } catch {
      guard error.kind == .conflict else { throw error }
      answer = try await send("GET", path)
      guard resuming || answer.text("state") != Confirmation.Outcome.approved.description else {
        throw LeaseholdError(.conflict, "the confirmation \(id) was approved before this question: use another ID")
      }
    }
    let deadline = ContinuousClock.now + timeout
    if let confirmation = try Self.outcome(in: answer, id, question, pipeline) { return confirmation }
    return try await waits.wait(for: id) { query throws(LeaseholdError) in
      let answer = try await send("GET", path + query, outlasting: deadline)
      return try Self.outcome(in: answer, id, question, pipeline)
    }
  }

  /// Approves an open confirmation.
  ///
  /// - Throws: ``LeaseholdError/Kind/conflict`` if it has ended otherwise, or ``LeaseholdError/Kind/notFound``.
  public func approve(_ id: String, by: String = "", note: String = "") async throws(LeaseholdError) {
    try await send("POST", Self.path("confirmations", id) + "/approve", ["by": by, "note": note])
  }

  /// Rejects an open confirmation.
  ///
  /// - Throws: ``LeaseholdError/Kind/conflict`` if it has ended otherwise, or ``LeaseholdError/Kind/notFound``.
  public func reject(_ id: String, by: String = "", note: String = "") async throws(LeaseholdError) {
    try await send("POST", Self.path("confirmations", id) + "/reject", ["by": by, "note": note])
  }

  private static func path(_ collection: String, _ id: String) throws(LeaseholdError) -> String {
    // These would name another resource, at least behind a proxy.
    guard !["", ".", ".."].contains(id) else { throw LeaseholdError(.invalidArgument, "\"\(id)\" is not a valid ID") }
    return "/v1/\(collection)/\(SidecarCalls.escaped(id))"
  }

  private static func cancel(of pipeline: String, in answer: JSONValue) -> PipelineCancelled? {
    guard answer["cancelled"] == .bool(true) else { return nil }
    return PipelineCancelled(pipeline: pipeline, by: answer.text("by") ?? "", note: answer.text("note") ?? "")
  }

  /// Nil while the confirmation is open.
  private static func outcome(
    in answer: JSONValue, _ id: String, _ question: String, _ pipeline: String?
  ) throws(LeaseholdError) -> Confirmation? {
    guard let state = answer.text("state") else {
      throw LeaseholdError(.unavailable, "the answer about the confirmation \(id) has no state")
    }
    // A decision may replace the note.
    let isDecided = answer["by"] != nil
    let note = answer.text("note") ?? ""
    let asked = isDecided ? answer.text("question") ?? question : note
    guard asked == question, answer.text("pipeline") == pipeline else {
      throw LeaseholdError(.conflict, "the confirmation \(id) has another question or pipeline: use another ID")
    }
    guard state != "open" else { return nil }
    return Confirmation(
      outcome: Confirmation.Outcome(description: state), by: answer.text("by") ?? "",
      note: isDecided ? answer.text("comment") ?? note : "", caller: answer.text("caller"))
  }

  /// Nil if this task is cancelled first.
  private func nextCancel(of pipeline: String, at path: String) async -> PipelineCancelled? {
    while !Task.isCancelled {
      do {
        let cancel: PipelineCancelled = try await waits.wait(for: pipeline) { query throws(LeaseholdError) in
          Self.cancel(of: pipeline, in: try await send("GET", path + query))
        }
        return cancel
      } catch {
        problems.note(error)
        await pause(for: .milliseconds(SidecarCalls.retryPauses.longestMilliseconds))
      }
    }
    return nil
  }

  /// Repeats the call while no member answers. `retryTime` counts from now, or from `deadline` if that is later.
  @discardableResult
  private func send(
    _ method: String, _ target: String, _ fields: [String: String] = [:], idempotencyKey: String? = nil,
    outlasting deadline: ContinuousClock.Instant = .now
  ) async throws(LeaseholdError) -> JSONValue {
    let object = JSONValue.object(fields.map { JSONMember($0.key, .text($0.value)) })
    let body = fields.isEmpty ? [] : Array(object.jsonText.utf8)
    let end = max(deadline, .now) + retryTime
    var pauses = SidecarCalls.retryPauses
    while true {
      do {
        let answer = try await calls.send(method, target, body: body, idempotencyKey: idempotencyKey)
        problems.noteAnswer()
        return answer
      } catch {
        guard error.kind == .unavailable, .now < end else { throw error }
        problems.note(error)
      }
      guard await pause(for: .milliseconds(pauses.nextMilliseconds())) else { throw .taskCancelled }
    }
  }
}
