import CommandSupport
import LeaseholdNodeAccess
import TextFormats

/// Opens a confirmation and waits for its outcome, also through outages. It returns an approval only if that answers this
/// very question.
struct ConfirmationQuestion {
  /// How long after the timeout the command still waits for a store that is away.
  private static let overtime = Duration.seconds(30)

  let id: String
  let timeout: Duration
  let note: String
  let pipeline: String?
  /// That of the `pipeline run` around this command.
  let surroundingPipeline: String?

  private var path: String { ConfirmCommand.path(of: id) }

  func outcome(_ connection: APIOptions, isQuiet: Bool) async throws -> JSONValue {
    let notice = OutageNotice("cannot ask for the confirmation \(id)", recovery: "the sidecar answers again")
    let startEnd = ContinuousClock.now + timeout
    let calls = try await SidecarCalls.find(connection, until: startEnd, notice)
    var confirmation = try await open(in: pipeline ?? surroundingPipeline, calls, until: startEnd, notice)
    let opening = confirmation["opening"]
    if confirmation.word("state") == "open", !isQuiet {
      Console.complain(
        "Waiting up to \(confirmation.word("timeout")) for: leasehold confirm approve \(id.shellWord)".printable)
    }
    while confirmation.word("state") == "open" {
      let end = ContinuousClock.now + .seconds(confirmation["remaining"]?.seconds ?? 0) + Self.overtime
      let answer = try await calls.persistently(SidecarCalls.Request(waitingAt: path), until: end, notice)
      confirmation = answer.status == 404 ? .null : try JSONValue.answer(try SidecarClient.checked(answer).body)
      guard confirmation["opening"] == opening else {
        throw CommandFailure("the confirmation \(id) was deleted before this command could read its outcome")
      }
    }
    return confirmation
  }

  private func open(
    in chosen: String?, _ calls: SidecarCalls, until end: ContinuousClock.Instant, _ notice: OutageNotice
  ) async throws -> JSONValue {
    var fields = ["timeout": timeout.settingText, "note": note]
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
