import CommandSupport
import HostSupport
import LeaseholdNodeAccess
import Primitives
import TextFormats

/// Opens a confirmation and waits for its outcome, also through outages. It returns an approval only if that answers this
/// very question.
struct ConfirmationQuestion: Sendable {
  /// How long after the timeout the command still waits for a store that is away.
  private static let overtime = Duration.seconds(30)
  /// CI engines kill a step that prints nothing for ten or twenty minutes.
  private static let reminderPause: Duration = .seconds(300)
  /// It is less than the time after which `pipeline run` and most engines send SIGKILL.
  private static let leavePatience: Duration = .seconds(5)

  let id: String
  let timeout: Duration
  let note: String
  let pipeline: String?
  /// That of the `pipeline run` around this command.
  let surroundingPipeline: String?
  /// Tells this command from the others that wait for the same confirmation.
  private let asker: String = String(UInt64.random(in: 0 ... .max), radix: 36)

  private var path: String { ConfirmCommand.path(of: id) }
  private var approval: String { "leasehold confirm approve \(id.shellWord)".printable }

  /// Nil if a signal has stopped the command.
  func outcome(_ connection: APIOptions, isQuiet: Bool, _ stop: StopRequest) async throws -> JSONValue? {
    let notice = OutageNotice("cannot ask for the confirmation \(id)", recovery: "the sidecar answers again")
    let startEnd = ContinuousClock.now + timeout
    let reminders: Task<Void, any Error> = Task { try await remind() }
    defer { reminders.cancel() }
    guard let calls = try await stop.interrupting({ try await SidecarCalls.find(connection, until: startEnd, notice) })
    else { return nil }
    let outcome: JSONValue? = try await stop.interrupting {
      let opened: JSONValue = try await open(in: pipeline ?? surroundingPipeline, calls, until: startEnd, notice)
      if opened.word("state") == "open", !isQuiet {
        Console.complain("Waiting up to \(opened.word("timeout").printable) for: \(approval)")
      }
      return try await wait(for: opened, calls, notice)
    }
    if outcome == nil { await leave(calls, notice) }
    return outcome
  }

  private func remind() async throws {
    while true {
      try await Task.sleep(for: Self.reminderPause)
      Console.complain("Still waiting for: \(approval)")
    }
  }

  private func wait(for opened: JSONValue, _ calls: SidecarCalls, _ notice: OutageNotice) async throws -> JSONValue {
    var confirmation: JSONValue = opened
    while confirmation.word("state") == "open" {
      let end = ContinuousClock.now + .seconds(confirmation["remaining"]?.seconds ?? 0) + Self.overtime
      let answer = try await calls.persistently(SidecarCalls.Request(waitingAt: path), until: end, notice)
      confirmation = answer.status == 404 ? .null : try JSONValue.answer(try SidecarClient.checked(answer).body)
      guard confirmation["opening"] == opened["opening"] else {
        throw CommandFailure("the confirmation \(id) was deleted before this command could read its outcome")
      }
      // The next wait shows whatever this answer could tell.
      if confirmation.word("state") == "open" { _ = try await calls.persistently(request("stay"), until: end, notice) }
    }
    return confirmation
  }

  private func request(_ action: String) -> SidecarCalls.Request {
    SidecarCalls.Request(.POST, "\(path)/\(action)", fields: ["asker": asker])
  }

  /// Lets the sidecar reject the confirmation, unless something else still waits for it.
  private func leave(_ calls: SidecarCalls, _ notice: OutageNotice) async {
    let sentence: String? = await within(Self.leavePatience) {
      do {
        let answer = try await calls.persistently(request("leave"), until: .now + Self.leavePatience, notice)
        let confirmation: JSONValue = try JSONValue.answer(try SidecarClient.checked(answer).body)
        guard confirmation.word("state") == "open" else { return ConfirmCommand.sentence(about: confirmation) }
        return "\(id) stays open, because another job waits for it or has opened it"
      } catch {
        return "\(id) may stay open until its timeout: \(error)"
      }
    }
    let silence: String = "\(id) may stay open until its timeout, because the sidecar does not answer"
    Console.complain("leasehold: \(sentence ?? silence)".printable)
  }

  private func open(
    in chosen: String?, _ calls: SidecarCalls, until end: ContinuousClock.Instant, _ notice: OutageNotice
  ) async throws -> JSONValue {
    var fields = ["timeout": timeout.settingText, "note": note, "asker": asker]
    fields["pipeline"] = chosen
    let answer = try await calls.persistently(SidecarCalls.Request(.PUT, path, fields: fields), until: end, notice)
    if answer.status == 409 {
      let known = try await calls.persistently(SidecarCalls.Request(.GET, path), until: end, notice)
      let earlier = try JSONValue.answer(try SidecarClient.checked(known).body)
      if earlier.word("state") != "open" { return try refusing(earlier) }
      try requireOwnNote(in: earlier)
      // Jobs of several pipelines may wait for one confirmation.
      if let chosen, pipeline == nil, earlier.word("pipeline") != chosen {
        SidecarClient.warnOnce("\(id) was opened outside of the pipeline \(chosen), whose cancel does not reject it")
        return try await open(in: nil, calls, until: end, notice)
      }
    }
    let confirmation = try JSONValue.answer(try SidecarClient.checked(answer).body)
    if answer.status == 200 { try requireOwnNote(in: confirmation) }
    return confirmation
  }

  private func requireOwnNote(in confirmation: JSONValue) throws {
    guard confirmation.word("state") == "open", confirmation.word("note") != note else { return }
    throw CommandFailure("\(id) is open with another note, \"\(confirmation.word("note"))\": use another ID")
  }

  /// An earlier rejection or timeout stands. An earlier approval may have been for something else.
  private func refusing(_ earlier: JSONValue) throws -> JSONValue {
    let advice = "\(id) has ended at \(earlier.word("ended")), before this command: give each question a new ID"
    guard earlier.word("state") != "approved" else {
      throw CommandFailure("the approval does not count, because \(advice)")
    }
    Console.complain("leasehold: \(advice)".printable)
    return earlier
  }
}
