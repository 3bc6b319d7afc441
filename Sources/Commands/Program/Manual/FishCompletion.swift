/// The script of `leasehold completions fish`.
struct FishCompletion {
  let root: CommandTree

  var script: String {
    """
    # What fish completes of leasehold's commands and options. `leasehold completions fish` has written it.
    function __leasehold_at --description 'Whether the command line begins with these words after the program'
        set -l words (commandline -opc)
        set -e words[1]
        contains -- -- $words; and return 1
        for word in $argv
            test "$words[1]" = $word; or return 1
            set -e words[1]
        end
        return 0
    end
    function __leasehold_after --description 'Whether these words are all that is there'
        test (count (commandline -opc)) -eq (math (count $argv) + 1); and __leasehold_at $argv
    end
    complete -c leasehold -f
    complete -c leasehold -n 'contains -- -- (commandline -opc)' -F -a '(__fish_complete_command)'
    \(root.all.flatMap(lines).joined(separator: "\n"))

    """
  }

  private func lines(of command: CommandTree) -> [String] {
    let path = command.path.joined(separator: " ")
    let subcommands = command.subcommands.map { line("__leasehold_after \(path)", "-a \($0.name)", $0.abstract) }
    let options = command.options.map { option in
      let names = option.names.map { $0.hasPrefix("--") ? "-l \($0.dropFirst(2))" : "-s \($0.dropFirst())" }
      return line(
        command.subcommands.isEmpty ? "__leasehold_at \(path)" : "__leasehold_after \(path)",
        names.joined(separator: " ") + (option.kind == .flag ? "" : Self.flags(option.values)), option.help)
    }
    let operands = command.operands.compactMap { operand -> String? in
      switch operand.values {
      case .text: nil
      case .file: "complete -c leasehold -n '__leasehold_at \(path)' -F"
      case .folder: "complete -c leasehold -n '__leasehold_at \(path)' -a '(__fish_complete_directories)'"
      case .words(let words):
        "complete -c leasehold -n '__leasehold_after \(path)' -a '\(words.joined(separator: " "))'"
      }
    }
    return subcommands + options + operands
  }

  private func line(_ condition: String, _ what: String, _ help: String) -> String {
    "complete -c leasehold -n '\(condition)' \(what) -d '\(help.summary.escaped(["\\", "'"]))'"
  }

  private static func flags(_ values: ValueKind) -> String {
    switch values {
    case .text: " -x"
    case .file: " -r -F"
    case .folder: " -x -a '(__fish_complete_directories)'"
    case .words(let words): " -x -a '\(words.joined(separator: " "))'"
    }
  }
}
