/// The script of `leasehold completions zsh`.
struct ZshCompletion {
  let root: CommandTree

  var script: String {
    """
    #compdef leasehold
    # What zsh completes of leasehold's commands and options. `leasehold completions zsh` has written it.

    \(root.all.reversed().map(definition).joined(separator: "\n"))
    # In the folder of functions this file is the function itself.
    if [[ $funcstack[1] == _leasehold ]]; then _leasehold "$@"; else compdef _leasehold leasehold; fi

    """
  }

  private func function(of command: CommandTree) -> String { (["_leasehold"] + command.path).joined(separator: "_") }

  private func definition(_ command: CommandTree) -> String {
    "\(function(of: command))() {\n\(command.subcommands.isEmpty ? arguments(of: command) : choice(of: command))}\n"
  }

  private func arguments(of command: CommandTree) -> String {
    var lines = ""
    if command.operands.contains(where: \.followsDashes) {
      lines += """
          local dashes=${words[(i)--]}
          if ((dashes < CURRENT)); then
            shift $dashes words
            ((CURRENT -= dashes))
            _normal
            return
          fi

        """
    }
    let specifications =
      command.options.map(Self.specification) + command.operands.filter { !$0.followsDashes }.map(Self.specification)
    return lines + "  _arguments -s -S \\\n    \(specifications.joined(separator: " \\\n    "))\n"
  }

  private func choice(of command: CommandTree) -> String {
    let described = command.subcommands.map { "'\($0.name):\($0.abstract.summary.quotedForShell)'" }
    return """
        local curcontext=$curcontext context state state_descr line
        local -A opt_args
        local -a choices=(
          \(described.joined(separator: "\n    "))
        )
        _arguments -C \(command.options.map(Self.specification).joined(separator: " ")) ': :->command' '*:: :->argument'
        case $state in
          command) _describe command choices ;;
          argument)
            case $words[1] in
              \(command.subcommands.map(\.name).joined(separator: " | "))) \(function(of: command))_$words[1] ;;
            esac ;;
        esac

      """
  }

  private static func specification(_ argument: CommandTree.Argument) -> String {
    let action =
      switch argument.values {
      case .text: " "
      case .file: "_files"
      case .folder: "_files -/"
      case .words(let words): "(\(words.joined(separator: " ")))"
      }
    let value = ":\(argument.valueName):\(action)"
    if argument.kind == .operand { return "'\(argument.isRepeatable ? "*" : "")\(value)'" }
    let help = "[\(argument.help.summary.escaped(["[", "]", ":"]))]".quotedForShell
    let others = argument.names.count > 1 ? "(\(argument.names.joined(separator: " ")))" : ""
    return argument.names.map { name in
      // A long option takes its value also after `=`.
      let suffix = argument.kind == .flag ? "" : name.hasPrefix("--") ? "=" : "+"
      return "'\(argument.isRepeatable ? "*" : others)\(name)\(suffix)\(help)\(argument.kind == .flag ? "" : value)'"
    }.joined(separator: " ")
  }
}
