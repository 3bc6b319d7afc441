import ArgumentParser
import CommandSupport
import CoordinationCore
import LeaseholdNodeAccess
import TextFormats

package struct PipelineCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "pipeline", abstract: "Cancel a pipeline, or run a job of one.",
    subcommands: [Run.self, Cancel.self, Show.self, List.self, Clear.self])

  package init() {}

  static func path(of id: String) -> String { SidecarCalls.path("/v1/pipelines", id) }

  static func sentence(about pipeline: JSONValue) -> String {
    guard pipeline["cancelled"] == .bool(true) else { return "\(pipeline.word("id")) is not cancelled" }
    return "\(pipeline.word("id")) was cancelled at \(pipeline.word("time"))\(pipeline.remarkText)"
  }

  package struct Run: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "run", abstract: "Run a command, and stop it when its pipeline is cancelled.",
      discussion: """
        At a cancel, the command and all that it has started get SIGTERM, and SIGKILL after --kill-after. That includes \
        daemons. SIGINT, SIGQUIT and SIGTERM are passed on to them, with the same time. They are also stopped \
        if this process dies. The command does not start if the pipeline is cancelled already. It finds the ID in \
        $LEASEHOLD_PIPELINE.
        The exit code is that of the command. It is 130 after Ctrl-C, 143 after a cancel or another signal that stops \
        the command, 64 for wrong usage, and 69 if the sidecar could not be asked within 30 seconds at the start.
        """)

    @OptionGroup var connection: APIOptions
    @Flag(help: "Print the cancel as JSON, on standard error.")
    var json = false
    @Option(help: ArgumentHelp("How long the command may take to stop before it gets SIGKILL.", valueName: "duration"))
    var killAfter: String = Duration.milliseconds(CommandGuard.graceMilliseconds).settingText
    @Argument(help: "The pipeline's ID. Give a re-run a new one.")
    var id: String
    @Argument(parsing: .postTerminator, help: "The command, after --.")
    var command: [String] = []

    private static let killTimes: ClosedRange<Duration> = .milliseconds(1) ... .seconds(86_400)

    package init() {}

    package func validate() throws {
      if command.isEmpty { throw ValidationError("write the command after --") }
    }

    package func run() async throws {
      LiteralName.pipeline.check(id)
      let time: Duration = try TenureArguments.duration(killAfter, "kill-after")
      guard Self.killTimes.contains(time) else {
        throw CommandFailure("--kill-after '\(killAfter)' is not valid: give a time from 1ms to 1d", code: .usage)
      }
      WrappedCommand.exit(like: try await PipelineRun(id: id, showsJSON: json, killAfter: time).run(connection))
    }
  }

  package struct Cancel: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "cancel", abstract: "Cancel a pipeline.",
      discussion: "Its jobs stop, and its open confirmations are rejected. It stays cancelled for seven days.")

    @OptionGroup var options: EngineOptions
    @OptionGroup var remark: RemarkOptions
    @Argument(help: "The pipeline's ID.")
    var id: String

    package init() {}

    package func run() async throws {
      LiteralName.pipeline.check(id)
      let waiters = try await findWaiters()
      var request = SidecarCalls.Request(.POST, "\(path(of: id))/cancel", fields: remark.fields)
      // The request may be repeated, and must still be one event.
      request.headers = [("idempotency-key", String(UInt64.random(in: 0...UInt64.max), radix: 36))]
      options.show(try await options.ask(request, doing: "cancel \(id)"), as: "\(id) is cancelled")
      if !options.json, let summary = waiters?.summary { print(summary) }
      Console.flush()
      if let warning = waiters?.warning { SidecarClient.warnOnce(warning) }
    }

    /// Nil if the sidecar does not tell. That must not prevent the cancel.
    private func findWaiters() async throws -> PipelineWaiters? {
      // Without an ID, the path would be that of a pipeline called `waiting`.
      guard !id.isEmpty else { return nil }
      let request = SidecarCalls.Request(.GET, "\(path(of: id))/waiting")
      let answer = try await options.answer(to: request, doing: "cancel \(id)")
      guard answer.status == 200 else { return nil }
      let waiters: PipelineWaiters = try answer.decoded()
      return waiters
    }
  }

  package struct Show: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "show", abstract: "Say whether a pipeline is cancelled.",
      discussion: "The exit code is 0 if it is not cancelled, and 6 if it is.")

    @OptionGroup var options: EngineOptions
    @Argument(help: "The pipeline's ID.")
    var id: String

    package init() {}

    package func run() async throws {
      LiteralName.pipeline.check(id)
      let pipeline = try await options.ask(SidecarCalls.Request(.GET, path(of: id)), doing: "ask for \(id)") ?? .null
      options.show(pipeline, as: sentence(about: pipeline))
      if pipeline["cancelled"] == .bool(true) { throw ExitCode(CommandFailure.Code.refused.rawValue) }
    }
  }

  package struct List: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "ls", abstract: "List the cancelled pipelines, the newest first.")

    @OptionGroup var options: EngineOptions

    package init() {}

    package func run() async throws {
      let pipelines = try await options.list("pipelines").sorted { $0.word("time") > $1.word("time") }
      options.show(pipelines, columns: ["PIPELINE", "CANCELLED", "BY", "NOTE"]) { pipeline in
        ["id", "time", "by", "note"].map(pipeline.word)
      }
    }
  }

  package struct Clear: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "clear", abstract: "Take a cancel back, so that the pipeline can run again.")

    @OptionGroup var options: EngineOptions
    @Argument(help: "The pipeline's ID.")
    var id: String

    package init() {}

    package func run() async throws {
      LiteralName.pipeline.check(id)
      let before = try await options.ask(SidecarCalls.Request(.GET, path(of: id)), doing: "clear \(id)")
      _ = try await options.ask(SidecarCalls.Request(.DELETE, path(of: id)), doing: "clear \(id)")
      if before?["cancelled"] == .bool(false) {
        SidecarClient.warnOnce("\(id) had no cancel to take back: `leasehold pipeline ls` lists the cancels")
      }
      let pipeline = JSONValue.object([JSONMember("id", .text(id)), JSONMember("cancelled", .bool(false))])
      options.show(pipeline, as: sentence(about: pipeline))
    }
  }
}
