import AccessLogs
import AdapterCore
import ArgumentParser
import CacheSidecar
import CommandSupport
import DeliveryCore
import FolderCore
import HostSupport
import LeaseholdGateway
import LeaseholdServiceSupport
import LeaseholdSettings
import Primitives
import SidecarCore
import SidecarServer
import ToolProfiles

/// `leasehold interface`: names that programs rely on, and that are not shown elsewhere in a machine-readable form.
/// Each line has the name of a list, a tab, the item, and its promised properties, each after two spaces.
///
/// `Tests/Interface/run` compares them with those of releases: see docs/upgrading.md.
/// `Tests/Interface/run --pages` generates the tables of the manual from them.
struct InterfaceCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "interface", abstract: "Print the names that other programs rely on, one per line.",
    shouldDisplay: false)

  func run() {
    // etcd's own variables do not apply to the sidecar, see `SidecarCommand`.
    printSettings(of: "node", SettingDefinition.node) { _ in true }
    printSettings(of: "sidecar", SettingDefinition.sidecarCommand) { !$0.hasPrefix("ETCD_") }
    // The variables that `ClusterOptions` reads.
    for definition in SettingDefinition.clusterAccess { printVariable(of: "elect, lock and service", definition) }
    for setting in CacheSetup.groups.flatMap(\.settings).map(\.name) {
      say("yaml", "sidecar.caches.NAME.\(setting)")
    }
    for (title, settings) in CacheSetup.groups {
      for each in settings {
        print("cache-settings", title, each.name, each.kind, each.standard, each.help, separator: "\t")
      }
    }
    for tool in Profile.all {
      let rest = tool.ownCleaner.map { "; the rest is left to \($0)" } ?? ""
      print("tools", tool.name, tool.triedWith, tool.contentText, tool.summary + rest, separator: "\t")
    }
    for name in AccessLogFormat.names { say("flags", "--sidecar-format \(name)") }
    for code in CommandFailure.Code.allCases { say("flags", "exit code \(code.rawValue)") }
    for version in Gateway.versions { say("http", "node POST \(version)/…") }
    for (path, method) in Gateway.paths { say("http", "node POST /v3\(path)", "calls \(method)") }
    for (line, _) in EventExamples.understoodRequests { say("events", "ask \(line)") }
    for operation in APITable.operations {
      for example in operation.examples {
        let body = example.body.replacing("\n", with: "\\n")
        print("requests", "\(operation.method) \(example.target) \(body)", separator: "\t")
      }
    }
    for message in EventExamples.messages { print("messages", message.line, separator: "\t", terminator: "") }
    describe(of: "node", SettingDefinition.nodeGroups)
    describe(of: "sidecar", SettingDefinition.sidecarGroups)
  }

  /// The text for the manual: command, heading and name of each setting, and its help or the reason why it has no
  /// effect.
  private func describe(of command: String, _ groups: [(title: String, settings: [SettingDefinition])]) {
    for (title, settings) in groups {
      for setting in settings {
        let text =
          switch setting.standing {
          case .works: setting.help
          case .ignored(let why), .refused(let why): why
          }
        print("settings", command, title, setting.name, text, separator: "\t")
      }
    }
  }

  private func printSettings(
    of command: String, _ definitions: [SettingDefinition], hasVariable: (String) -> Bool
  ) {
    for definition in definitions {
      if case .refused = definition.standing { continue }
      say("flags", "\(command) --\(definition.name)", definition.promises)
      if hasVariable(definition.environmentName) { printVariable(of: command, definition) }
    }
    for (key, flag) in SettingsReader(definitions).fileKeys { say("yaml", "\(command) \(key)", "means --\(flag)") }
  }

  private func printVariable(of command: String, _ definition: SettingDefinition) {
    say("variables", "\(command) \(definition.environmentName)", "means --\(definition.name)")
  }

  private func say(_ list: String, _ item: String, _ promises: String...) {
    print(list, ([item] + promises).joined(separator: "  "), separator: "\t")
  }
}

extension Profile {
  /// Empty for a tool of which Leasehold deletes nothing.
  fileprivate var contentText: String {
    let cleaned = layouts.filter { !$0.units.isEmpty || $0.whole != nil }
    let contents = Set(cleaned.map(content(of:)))
    switch contents {
    case []: return ""
    case [.buildResults]: return "results"
    case [.downloads]: return "downloads"
    default: return "both"
    }
  }
}

extension SettingDefinition {
  fileprivate var promises: String {
    let value = standard.map { "default \($0)" } ?? "no default"
    return [kind.word, value, standing == .works ? "works" : nil].compactMap { $0 }.joined(separator: "  ")
  }
}

extension SettingDefinition.Kind {
  fileprivate var word: String {
    switch self {
    case .text, .list: "text"
    case .flag: "flag"
    case .integer: "whole number"
    case .signedInteger: "whole number, also below 0"
    case .milliseconds: "milliseconds"
    case .duration: "duration"
    case .urls: "URLs"
    case .repeated: "repeatable text"
    }
  }
}
