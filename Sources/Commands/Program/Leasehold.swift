import ArgumentParser
import CommandSupport
import FolderCommands
import FoundationEssentials
import Glibc
import LeaseholdAdapterCommands
import LeaseholdClusterCommands
import LeaseholdCoordinationCommands
import LeaseholdEntryCommands
import LeaseholdServerCommands
import LeaseholdServiceSupport
import LeaseholdWatchCommands
import PKI

/// Runs the command that the arguments of the process name.
@MainActor package func runCommandLine() async {
  Invocation.noteSignals()
  Allocator.exitWhenMemoryRunsOut()
  GuardProcess.runIfNamed()
  ProcessLimits.exitUnlessThreadsCanStart()
  InstalledTools.install(HostedTools())
  await Leasehold.main()
}

struct Leasehold: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "leasehold",
    abstract: "Deletes what your build cache no longer uses.",
    discussion: """
      Each blob has a lease, and a hit renews it. When the lease ends, Leasehold makes a callback: it sends POST /evict \
      to your server's Unix socket. In this example, leases last five seconds, and only the blob `used` gets hits:

        leasehold node --cache blobs:ttl=5s,callback=unix:callback.sock &>node.log &
        ./callback-server --root blobs --callback callback.sock \\
          --sidecar default.etcd/api.sock 2>server.log &
        curl -s --retry 9 --retry-connrefused -X PUT -d hello \\
          127.0.0.1:8090/{used,unused}
        for n in {1..12}; do curl -so /dev/null 127.0.0.1:8090/used; sleep 1; done
        ls blobs

      Copy callback-server from the repository's folder Examples, or from /usr/share/doc/leasehold/examples. The manual \
      is in the folder docs beside either.
      """,
    version: Version.line,
    // These are hidden.
    subcommands: [FreePortCommand.self, InterfaceCommand.self, ManualCommand.self], groupedSubcommands: groups)

  private static let helpColumns = 80

  /// Every command states its name. Deriving one from its type costs each start four milliseconds.
  private static let groups = [
    CommandGroup(
      name: "Common",
      subcommands: [
        NodeCommand.self, HitCommand.self, ListCommand.self, WhyCommand.self, SetCommand.self, PinCommand.self,
        EvictCommand.self, DoctorCommand.self, OpenCommand.self, WatchCommand.self,
      ]),
    CommandGroup(
      name: "Cache",
      subcommands: [
        ShowCommand.self, TopCommand.self, AdviseCommand.self, DryRunCommand.self, UnpinCommand.self,
        ImportCommand.self, CopyCommand.self, ForgetCommand.self,
      ]),
    CommandGroup(
      name: "CI engine",
      subcommands: [
        PipelineCommand.self, ConfirmCommand.self, LockCommand.self, ElectCommand.self, ServiceCommand.self,
      ]
    ),
    CommandGroup(name: "Folder", subcommands: [ScanCommand.self, CleanCommand.self, UndoCommand.self]),
    CommandGroup(name: "Adapter", subcommands: [JanitorCommand.self, ReapiCommand.self, CcacheStorageCommand.self]),
    CommandGroup(
      name: "Administration",
      subcommands: [
        ClusterCommand.self, SidecarCommand.self, CheckConfigCommand.self, SnapshotCommand.self, VerifyCommand.self,
        PKICommand.self,
        CompletionsCommand.self,
      ]),
  ]

  /// libdispatch wants a higher priority for its thread of timers (nice -4) than users may give. Where that is refused,
  /// the thread works as well, but libdispatch writes an error to the system's log at each start. Nothing else in this
  /// process writes there, except for libdispatch's reports of its own bugs.
  private static func muteSystemLog() { setlogmask((1 << (LOG_WARNING + 1)) - 1) }

  static func main() async {
    muteSystemLog()
    Libcrypto.keepStateAtExit()
    await withTaskExecutorPreference(CommandThread.shared) { await runNamedCommand() }
  }

  private static func runNamedCommand() async {
    do {
      let environment = ProcessInfo.processInfo.environment
      let arguments = try Invocation.arguments()
      if let start = CcacheStart(arguments: arguments, environment: environment) {
        return try await start.run()
      }
      var words = Array(arguments.dropFirst())
      // `node` and `sidecar` list their settings themselves, and an unknown word gets advice.
      if words.count == 2, words[0] == "help", words[1] != "help" { words = [words[1], "--help"] }
      // In a narrow terminal, the parser would break the commands of the example.
      if [[], ["--help"], ["-h"], ["help"]].contains(words) { return print(helpMessage(columns: helpColumns)) }
      var command = try parseSuggesting(words, hints: hints)
      if var asynchronous = command as? any AsyncParsableCommand {
        try await asynchronous.run()
      } else {
        try command.run()
      }
    } catch { exitPrinting(error) }
  }
}
