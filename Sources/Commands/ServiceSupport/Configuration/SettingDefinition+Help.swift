import LeaseholdSettings
import Primitives

/// The `--help` of `leasehold node` and `leasehold sidecar`.
extension SettingDefinition {
  private static let helpColumns = 100

  private static let introductionOfNode = """
    OVERVIEW: Run a node that keeps a lease for each entry of your caches, and reports those that expire.

    EXAMPLE:
      leasehold node --cache blobs:ttl=7d >node.log 2>&1 &
      leasehold hit ab/cd --cache blobs
      leasehold ls --cache blobs

    That node keeps its data in the folder default.etcd, where it takes hits at api.sock, and sends
    evictions at events.sock. For TLS or several members, `leasehold cluster init` writes a config file
    and the certificates.
    """

  private static let introductionOfSidecar = """
    OVERVIEW: Take hits and send evictions on this machine, with the leases in a cluster elsewhere.

    EXAMPLE:
      leasehold sidecar --endpoints http://127.0.0.1:2379 --cache blobs:ttl=7d

    That sidecar keeps its leases in an etcd, and has its sockets in the folder sidecar. For a cluster
    of Leasehold, `leasehold cluster attach` writes a config file and the certificates.
    """

  static func helpText(of command: String, _ definitions: [SettingDefinition]) -> String {
    let isNode = command == "node"
    let groups = isNode ? nodeGroups : sidecarGroups
    var parts = [isNode ? introductionOfNode : introductionOfSidecar]
    parts.append("USAGE: leasehold \(command) [--FLAG VALUE | --FLAG=VALUE] …")
    // Most readers have come for the caches.
    parts += groups.filter { $0.title == "Sidecar" }.compactMap(section)
    parts.append(wrapped("The next settings are not flags. \(CacheSetup.forms)"))
    parts += CacheSetup.groups.map { section($0.title, items: $0.settings.map { ($0.name, $0.text) }) }
    parts += groups.filter { $0.title != "Sidecar" }.compactMap(section)
    let example = definitions.first { $0.name == "endpoints" } ?? definitions[0]
    parts.append(
      wrapped(
        """
        Each flag can also be set by an environment variable: for example, \(example.environmentName) sets \
        --\(example.name). With --config-file, all other flags and these variables are ignored.
        """))
    let ignored = definitions.filter { if case .ignored = $0.standing { true } else { false } }.map { "--\($0.name)" }
    if !ignored.isEmpty {
      parts.append(wrapped("Taken without effect, with a warning: \(ignored.joined(separator: ", "))"))
    }
    return parts.joined(separator: "\n\n")
  }

  /// Nil if none of these flags has an effect.
  private static func section(_ title: String, _ flags: [SettingDefinition]) -> String? {
    let items = flags.filter { $0.standing == .works }.map { flag in
      ("--\(flag.name)", flag.help + (flag.standard.map { " (default \($0))" } ?? ""))
    }
    return items.isEmpty ? nil : section(title, items: items)
  }

  private static func section(_ title: String, items: [(name: String, text: String)]) -> String {
    "\(title.uppercased()):" + items.map { "\n  \($0.name)\n\(wrapped($0.text, indent: "        "))" }.joined()
  }

  private static func wrapped(_ text: String, indent: String = "") -> String {
    var lines: [String] = []
    for word in text.split(separator: " ") {
      if let last = lines.last, last.count + 1 + word.count <= helpColumns {
        lines[lines.count - 1] += " \(word)"
      } else {
        lines.append(indent + word)
      }
    }
    return lines.joined(separator: "\n")
  }
}
