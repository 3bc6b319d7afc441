/// The script of `leasehold completions bash`.
struct BashCompletion {
  let root: CommandTree

  var script: String {
    let groups = root.subcommands.filter { !$0.subcommands.isEmpty }.map { $0.path[0] }
    return """
      # What bash completes of leasehold's commands and options. `leasehold completions bash` has written it.
      _leasehold() {
        local words current option command='' names='' hasFile=''
        # By spaces: bash itself would also split --option=value.
        read -ra words <<<"${COMP_LINE:0:COMP_POINT}"
        [[ ${COMP_LINE:0:COMP_POINT} == *[[:space:]] ]] && words+=('')
        current=${words[-1]} option=${words[-2]}
        case " ${words[*]:1:${#words[@]}-2} " in
          *' -- ')
            mapfile -t COMPREPLY < <(compgen -c -- "$current")
            return ;;
          *' -- '*) return ;;
        esac
        [[ $current == --*=* ]] && option=${current%%=*} current=${current#*=}
        ((${#words[@]} > 2)) && command=${words[1]}
        case $command in
          \(groups.joined(separator: " | "))) ((${#words[@]} > 3)) && command+=" ${words[2]}" ;;
        esac

        # The value of an option. Where nothing is offered, bash completes files.
        case "$command $option" in
      \(values)
        esac

        case $command in
      \(root.all.map(names).joined(separator: "\n"))
        esac
        [[ $hasFile && $current != -* ]] && return
        compopt +o default
        mapfile -t COMPREPLY < <(compgen -W "$names" -- "$current")
      }
      complete -o default -F _leasehold leasehold

      """
  }

  /// A case for each kind of value.
  private var values: String {
    var options: [ValueKind: [String]] = [:]
    for command in root.all {
      for option in command.options where option.kind == .option {
        options[option.values, default: []] += option.names.map { "'\(command.path.joined(separator: " ")) \($0)'" }
      }
    }
    return options.map { kind, names in
      let action =
        switch kind {
        case .text: "compopt +o default"
        case .file: ":"
        case .folder: "compopt +o default -o dirnames"
        case .words(let words):
          """
          compopt +o default
                mapfile -t COMPREPLY < <(compgen -W '\(words.joined(separator: " "))' -- "$current")
          """
        }
      return "    \(names.joined(separator: " | ")))\n      \(action)\n      return ;;"
    }.sorted().joined(separator: "\n")
  }

  private func names(of command: CommandTree) -> String {
    let names =
      command.subcommands.map(\.name) + command.operands.flatMap(\.values.words) + command.options.flatMap(\.names)
    let hasFile = command.operands.contains { $0.values == .file } ? " hasFile=yes" : ""
    return "    '\(command.path.joined(separator: " "))') names='\(names.joined(separator: " "))'\(hasFile) ;;"
  }
}
