import ArgumentParser
import Primitives
import Settings

/// `leasehold node`. The settings follow etcd's syntax and precedence (Go's flags, environment, config file). The
/// argument parser cannot express these, so `Settings` reads them.
struct NodeCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "node", abstract: "Run a cluster member, with the sidecar when a cache is configured.",
    discussion: "Takes etcd's flags, ETCD_* variables and config keys; `leasehold node --help` lists them.")

  @Argument(parsing: .captureForPassthrough) var arguments: [String] = []

  func run() async throws {
    Allocator.keepFreedMemory()
    try await ServiceProcess<NodeSettings>.run("node", arguments) { process in
      process.log.logger.debug("memory", metadata: ["allocator": "\(Allocator.description)"])
      try await NodeProgram(process: process).run()
    }
  }
}

extension SettingDefinition {
  static func helpText(of command: String, _ definitions: [SettingDefinition]) -> String {
    var text = "USAGE: leasehold \(command) [--name value | --name=value] …\n"
    for (title, settings) in CacheSetup.groups {
      text += "\n\(title.uppercased()):\n" + settings.map { "  \($0.name)\n        \($0.text)\n" }.joined()
    }
    text += "\n\(CacheSetup.forms)\n"
    var groups = command == "node" ? nodeGroups : sidecarGroups
    // Most readers have come for the settings of caches.
    groups = groups.filter { $0.title == "Sidecar" } + groups.filter { $0.title != "Sidecar" }
    for (title, settings) in groups where settings.contains(where: { $0.standing == .works }) {
      text += "\n\(title.uppercased()):\n"
      for definition in settings where definition.standing == .works {
        let standard = definition.standard.map { " (default \($0))" } ?? ""
        text += "  --\(definition.name)\n        \(definition.help)\(standard)\n"
      }
    }
    let example = definitions.first { $0.name == "endpoints" } ?? definitions[0]
    text +=
      """
      \nEach flag can also be set by an environment variable: for example, \(example.environmentName) sets \
      --\(example.name). With --config-file, all other flags and these variables are ignored.\n
      """
    let ignored = definitions.filter { if case .ignored = $0.standing { true } else { false } }.map { "--\($0.name)" }
    return ignored.isEmpty ? text : text + "\nTaken without effect, with a warning: \(ignored.joined(separator: ", "))"
  }
}
