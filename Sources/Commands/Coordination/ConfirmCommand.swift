import ArgumentParser
import Primitives
import SidecarCore
import TextFormats

struct ConfirmCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "confirm", abstract: "Wait for a person's approval, or give it.",
    subcommands: [Ask.self, Approve.self, Reject.self, List.self])

  static func path(of id: String) -> String { SidecarCalls.path("/v1/confirmations", id) }

  static func sentence(about confirmation: JSONValue) -> String {
    let id = confirmation.word("id")
    let state = confirmation.word("state")
    guard state != "timed-out" else { return "\(id) has timed out after \(confirmation.word("timeout"))" }
    return "\(id) is \(state)\(confirmation.remarkText)"
  }

  struct Ask: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "ask", abstract: "Open a confirmation, and wait until somebody decides it.",
      discussion: """
        The exit code is 0 if it is approved, 6 if it is rejected, and 7 if it times out. If the confirmation is open \
        already, the command waits for it, too. An approval from before the command does not count, so give each \
        question a new ID.
        """)

    @OptionGroup var options: EngineOptions
    @Option(help: "How long people have to decide.")
    var timeout = "30m"
    @Option(help: ArgumentHelp("What is to be approved.", valueName: "text"))
    var note = ""
    @Option(help: ArgumentHelp("A pipeline whose cancel rejects the confirmation.", valueName: "id"))
    var pipeline: String?
    @Argument(help: "The confirmation's ID.")
    var id: String

    func validate() throws {
      guard note.utf8.count <= EngineNotice.maxNoteBytes else {
        throw ValidationError("--note has \(note.utf8.count) bytes, and may have \(EngineNotice.maxNoteBytes)")
      }
    }

    func run() async throws {
      let question = ConfirmationQuestion(
        id: id, timeout: try TenureArguments.duration(timeout, "timeout"), note: note, pipeline: pipeline)
      let outcome = try await question.outcome(options.connection, isQuiet: options.json)
      options.show(outcome, as: sentence(about: outcome))
      switch outcome.word("state") {
      case "approved": return
      case "rejected": throw ExitCode(CommandFailure.Code.refused.rawValue)
      default: throw ExitCode(CommandFailure.Code.timedOut.rawValue)
      }
    }
  }

  struct Decision: ParsableArguments {
    @OptionGroup var options: EngineOptions
    @OptionGroup var remark: RemarkOptions
    @Argument(help: "The confirmation's ID.")
    var id: String

    static let exitCodes = "The exit code is 3 if there is no such confirmation, and 1 if it has ended in another way."

    func send(_ action: String) async throws {
      let request = SidecarCalls.Request(.POST, "\(path(of: id))/\(action)", fields: remark.fields)
      do {
        let confirmation = try await options.ask(request, doing: "\(action) \(id)") ?? .null
        options.show(confirmation, as: sentence(about: confirmation))
      } catch let failure as CommandFailure where failure.code == .unknown {
        throw CommandFailure("no confirmation is called \(id): `leasehold confirm ls` lists them", code: .unknown)
      }
    }
  }

  struct Approve: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "approve", abstract: "Approve an open confirmation.", discussion: Decision.exitCodes)

    @OptionGroup var decision: Decision

    func run() async throws { try await decision.send("approve") }
  }

  struct Reject: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "reject", abstract: "Reject an open confirmation.", discussion: Decision.exitCodes)

    @OptionGroup var decision: Decision

    func run() async throws { try await decision.send("reject") }
  }

  struct List: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "ls", abstract: "List the confirmations that wait for a decision.")

    @OptionGroup var options: EngineOptions

    func run() async throws {
      // A member up to release 0.7 lists all.
      let open = try await options.list("confirmations", query: ["state=open"]).filter { $0.word("state") == "open" }
      options.show(open, columns: ["CONFIRMATION", "TIME LEFT", "PIPELINE", "NOTE"]) { confirmation in
        let left = Figures.duration(seconds: confirmation["remaining"]?.seconds ?? 0)
        return [confirmation.word("id"), left, confirmation.word("pipeline"), confirmation.word("note")]
      }
    }
  }
}
