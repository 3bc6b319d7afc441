import ArgumentParser
import CommandSupport
import Glibc

extension ParsableCommand {
  /// Parses the words after the program's name. A mistyped subcommand gets a suggestion.
  package static func parseSuggesting(_ words: [String]) throws -> any ParsableCommand {
    var parent: any ParsableCommand.Type = self
    for word in words.prefix(while: { !$0.hasPrefix("-") && $0 != "help" }) {
      let configuration = parent.configuration
      guard !configuration.subcommands.isEmpty, configuration.defaultSubcommand == nil else { break }
      if let known = configuration.subcommands.first(where: { $0.isCalled(word) }) {
        parent = known
        continue
      }
      let shown = configuration.subcommands.map { $0.configuration }.filter(\.shouldDisplay).compactMap(\.commandName)
      let suggestion = nearest(to: word, among: shown).map { " Did you mean '\($0)'?" } ?? ""
      throw CommandFailure("'\(word)' is not a command.\(suggestion) --help lists the commands.", code: .usage)
    }
    return try parseAsRoot(words)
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

private let maxTypingErrors = 2

/// Nil if no name is near enough to be meant.
private func nearest(to word: String, among names: [String]) -> String? {
  func distance(_ name: String) -> Int {
    // A swap of two letters is one removal and one insertion.
    let difference = Array(name).difference(from: Array(word.lowercased()))
    return name.hasPrefix(word) ? 0 : max(difference.insertions.count, difference.removals.count)
  }
  let near = names.filter { distance($0) <= min(maxTypingErrors, $0.count / 2) }
  return near.min { distance($0) < distance($1) }
}
