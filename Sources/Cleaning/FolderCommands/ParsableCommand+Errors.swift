import ArgumentParser
import CommandSupport
import Glibc

extension ParsableCommand {
  /// Parses the words after the program's name. An unknown command or flag gets advice. The hints are made only
  /// after an error, because they may depend on the working directory.
  package static func parseSuggesting(_ words: [String], hints: @autoclosure () -> CommandHints = CommandHints()) throws
    -> any ParsableCommand
  {
    var parent: any ParsableCommand.Type = self
    var commands: [String] = []
    for word in words.prefix(while: { !$0.hasPrefix("-") && $0 != "help" }) {
      let configuration = parent.configuration
      guard !configuration.subcommands.isEmpty, configuration.defaultSubcommand == nil else { break }
      if let known = configuration.subcommands.first(where: { $0.isCalled(word) }) {
        parent = known
        commands.append(word)
        continue
      }
      let shown = configuration.subcommands.map { $0.configuration }.filter(\.shouldDisplay).compactMap(\.commandName)
      let advice = hints().advice(for: word, after: commands, among: shown).map { " \($0)" } ?? ""
      throw CommandFailure("'\(word)' is not a command.\(advice) --help lists the commands.", code: .usage)
    }
    do { return try parseAsRoot(words) } catch { throw advising(error, after: commands, hints()) }
  }

  /// The parser's own suggestion for an unknown flag may be far off, as `--key` is for `--api`.
  private static func advising(_ error: any Error, after commands: [String], _ hints: CommandHints) -> any Error {
    guard !exitCode(for: error).isSuccess else { return error }
    // Unknown option 'FLAG'. Did you mean 'OTHER'?
    let parts = message(for: error).split(separator: "'").map(String.init)
    guard parts.count > 1, parts[0] == "Unknown option " else { return error }
    let suggested = Array(parts.dropFirst(3).prefix(1))
    let advice = hints.advice(for: parts[1], after: commands, among: suggested).map { " \($0)" } ?? ""
    return CommandFailure("Unknown option '\(parts[1])'.\(advice) --help lists the options.", code: .usage)
  }

  private static func isCalled(_ word: String) -> Bool { _commandName == word || configuration.aliases.contains(word) }

  /// Ends the process. An error may quote what the user has typed, which must not control the terminal.
  package static func exitPrinting(_ error: any Error) -> Never {
    if let failure = error as? CommandFailure { failure.exit() }
    let code = exitCode(for: error)
    guard !code.isSuccess else { exit(withError: error) }
    for line in fullMessage(for: error).split(separator: "\n") { Console.complain(String(line).printable) }
    Glibc.exit(code.rawValue)
  }
}
