import ArgumentParser
import CommandSupport
import FoundationEssentials
import LeaseholdNodeAccess
import Primitives
import SidecarCore
import TextFormats

package struct ConfirmCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "confirm", abstract: "Wait for a person's approval, or give it.",
    subcommands: [Ask.self, Approve.self, Reject.self, List.self])

  package init() {}

  static func path(of id: String) -> String { SidecarCalls.path("/v1/confirmations", id) }

  static func sentence(about confirmation: JSONValue) -> String {
    let id = confirmation.word("id")
    let state = confirmation.word("state")
    guard state != "timed-out" else { return "\(id) has timed out after \(confirmation.word("timeout"))" }
    return "\(id) is \(state)\(confirmation.remarkText)"
  }

  /// Prints the outcome, and below it what else the record has.
  static func show(_ confirmation: JSONValue, _ options: EngineOptions) {
    options.show(confirmation, as: sentence(about: confirmation))
    guard !options.json else { return }
    if confirmation["caller"] != nil {
      print("Decided at \(confirmation.word("ended")) by \(confirmation.word("caller")).".printable)
    }
    let question = lines(of: confirmation.word("question"))
    if !question.isEmpty { print("The question was:") }
    for line in question { print("  \(line)".printable) }
  }

  private static func lines(of text: String) -> [Substring] { text.split(whereSeparator: \.isNewline) }

  package struct Ask: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "ask", abstract: "Open a confirmation, and wait until somebody decides it.",
      discussion: """
        The exit code is 0 if it is approved, 6 if it is rejected, and 7 if it times out. If the confirmation is open \
        already, the command waits for it, too. An approval from before the command does not count, so give each \
        question a new ID. When the last command that waits gets SIGTERM or SIGINT, the confirmation is rejected, and its \
        ID is free again. One that was opened over HTTP stays.
        """)

    @OptionGroup var options: EngineOptions
    @Option(help: "How long people have to decide.")
    var timeout = "30m"
    @Option(help: ArgumentHelp("What is to be approved.", valueName: "text"))
    var note = ""
    @Option(
      help: ArgumentHelp(
        "A pipeline whose cancel rejects the confirmation (default: $LEASEHOLD_PIPELINE, which `pipeline run` sets).",
        valueName: "id"))
    var pipeline: String?
    @Argument(help: "The confirmation's ID.")
    var id: String

    package init() {}

    package func validate() throws {
      guard note.utf8.count <= EngineNotice.maxNoteBytes else {
        throw ValidationError("--note has \(note.utf8.count) bytes, and may have \(EngineNotice.maxNoteBytes)")
      }
    }

    package func run() async throws {
      LiteralName.confirmation.check(id)
      if let pipeline { LiteralName.pipeline.check(pipeline) }
      let surrounding = ProcessInfo.processInfo.environment[PipelineRun.variable].flatMap { $0.isEmpty ? nil : $0 }
      let question = ConfirmationQuestion(
        id: id, timeout: try TenureArguments.duration(timeout, "timeout"), note: note, pipeline: pipeline,
        surroundingPipeline: surrounding)
      let stop: StopRequest = try StopRequest()
      guard let outcome = try await question.outcome(options.connection, isQuiet: options.json, stop) else {
        WrappedCommand.exit(like: stop.endOfWait)
      }
      ConfirmCommand.show(outcome, options)
      switch outcome.word("state") {
      case "approved": return
      case "rejected": throw ExitCode(CommandFailure.Code.refused.rawValue)
      default: throw ExitCode(CommandFailure.Code.timedOut.rawValue)
      }
    }
  }

  package struct Decision: ParsableArguments {
    @OptionGroup var options: EngineOptions
    @OptionGroup var remark: RemarkOptions
    @Argument(help: "The confirmation's ID.")
    var id: String

    static let exitCodes = "The exit code is 3 if there is no such confirmation, and 1 if it has ended in another way."

    package init() {}

    func send(_ action: String) async throws {
      LiteralName.confirmation.check(id)
      let request = SidecarCalls.Request(.POST, "\(path(of: id))/\(action)", fields: remark.fields)
      do {
        // Only the decision itself says whether this caller is refused.
        let known = try await options.answer(to: SidecarCalls.Request(.GET, path(of: id)), doing: "\(action) \(id)")
        let hadEnded = try known.status == 200 && JSONValue.answer(known.body).word("state") != "open"
        let confirmation = try await options.ask(request, doing: "\(action) \(id)") ?? .null
        let wasDecided = hadEnded || confirmation.word("by") != remark.fields["by"]
        if wasDecided { SidecarClient.warnOnce("\(id) was decided already, so this decision is not recorded") }
        ConfirmCommand.show(confirmation, options)
      } catch let failure as CommandFailure where failure.code == .unknown {
        throw CommandFailure("no confirmation is called \(id): `leasehold confirm ls` lists them", code: .unknown)
      }
    }
  }

  package struct Approve: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "approve", abstract: "Approve an open confirmation.", discussion: Decision.exitCodes)

    @OptionGroup var decision: Decision

    package init() {}

    package func run() async throws { try await decision.send("approve") }
  }

  package struct Reject: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "reject", abstract: "Reject an open confirmation.", discussion: Decision.exitCodes)

    @OptionGroup var decision: Decision

    package init() {}

    package func run() async throws { try await decision.send("reject") }
  }

  package struct List: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "ls", abstract: "List the confirmations that wait for a decision.")

    @OptionGroup var options: EngineOptions
    @Flag(help: "Also list those that have ended in the last seven days, the newest first.")
    var all = false

    package init() {}

    private static func oneLine(_ text: String) -> String { lines(of: text).joined(separator: " | ") }

    private func listAll() async throws {
      let listed = try await options.list("confirmations")
      let open = listed.filter { $0.word("state") == "open" }
      let ended = listed.filter { $0.word("state") != "open" }.sorted { $0.word("ended") > $1.word("ended") }
      let columns = ["CONFIRMATION", "STATE", "ENDED", "BY", "CALLER", "PIPELINE", "COMMENT", "NOTE"]
      options.show(open + ended, columns: columns) { confirmation in
        let question = confirmation["question"] == nil ? "note" : "question"
        let fields = ["id", "state", "ended", "by", "caller", "pipeline", "comment", question]
        return fields.map { Self.oneLine(confirmation.word($0)) }
      }
    }

    package func run() async throws {
      if all { return try await listAll() }
      let open = try await options.list("confirmations", query: ["state=open"])
      options.show(open, columns: ["CONFIRMATION", "TIME LEFT", "PIPELINE", "NOTE"]) { confirmation in
        let left = Figures.duration(seconds: confirmation["remaining"]?.seconds ?? 0)
        return [confirmation.word("id"), left, confirmation.word("pipeline"), Self.oneLine(confirmation.word("note"))]
      }
    }
  }
}
