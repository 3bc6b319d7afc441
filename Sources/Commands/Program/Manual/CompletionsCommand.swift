import ArgumentParser

/// `leasehold completions`.
///
/// The argument parser can write such scripts, too, but they would lack the settings of `node` and `sidecar`, files and
/// folders, and `--option=value`.
struct CompletionsCommand: ParsableCommand {
  enum Shell: String, CaseIterable, ExpressibleByArgument { case bash, zsh, fish }

  static let configuration = CommandConfiguration(
    commandName: "completions", abstract: "Print a script for your shell's completion.",
    discussion: """
      bash: `source <(leasehold completions bash)` in ~/.bashrc.
      zsh: `source <(leasehold completions zsh)` in ~/.zshrc, after `compinit`.
      fish: `leasehold completions fish | source` in ~/.config/fish/config.fish.
      """)

  @Argument(help: "bash, zsh or fish.")
  var shell: Shell

  func run() throws {
    let root = try CommandTree.read()
    let script =
      switch shell {
      case .bash: BashCompletion(root: root).script
      case .zsh: ZshCompletion(root: root).script
      case .fish: FishCompletion(root: root).script
      }
    print(script, terminator: "")
  }
}
