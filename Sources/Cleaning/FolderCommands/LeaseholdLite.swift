import ArgumentParser
import CommandSupport

/// The program with only the commands that need no node.
package struct LeaseholdLite: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "leasehold-lite", abstract: "Finds your build caches, and deletes what they no longer use.",
    version: "leasehold-lite \(Version.own)", subcommands: [ScanCommand.self, CleanCommand.self])

  package init() {}

  /// Runs the command that the arguments of the process name.
  package static func runCommandLine() {
    Invocation.noteSignals()
    do {
      var command = try parseSuggesting(Array(Invocation.arguments().dropFirst()))
      try command.run()
    } catch { exitPrinting(error) }
  }
}
