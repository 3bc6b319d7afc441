import FolderCore
import PKI
import Settings
import SidecarCore
import TextFormats

/// The members of a new cluster, and their config files.
struct ClusterPlan {
  struct Member {
    let name: String
    let host: String
    let ports: (client: Int, peer: Int, api: Int)

    var isLoopback: Bool { host == "localhost" || host == "::1" || host.hasPrefix("127.") }

    func url(_ port: Int) -> String { "https://\(host.contains(":") ? "[\(host)]" : host):\(port)" }

    /// A name or a public address need not be that of an interface.
    func listening(_ port: Int) -> String {
      if host.contains(":") { return "[\(isLoopback ? host : "::")]:\(port)" }
      return "\(host == "localhost" ? "127.0.0.1" : isLoopback ? host : "0.0.0.0"):\(port)"
    }
  }

  private static let portStep = 10

  /// Keeps the members of two clusters apart.
  let token = String(UInt32.random(in: 0 ... .max), radix: 16)
  private(set) var members: [Member] = []
  private var caches: [String: String] = [:]
  private let isForService: Bool

  init(hosts: [String], caches flags: [String], ports text: String, isForService: Bool) throws {
    self.isForService = isForService
    let ports = text.split(separator: ",").map { Int($0) ?? 0 }
    guard ports.count == 3 else { throw Self.wrong("--ports '\(text)' is not three ports (example: 2379,2380,7379)") }
    for word in hosts.flatMap({ $0.split(separator: ",") }) { try add(word, ports) }
    guard members.count >= 3 else {
      throw Self.wrong("a cluster needs three members to survive the loss of one: name three hosts")
    }
    guard Set(members.map(\.isLoopback)).count == 1 else {
      throw Self.wrong("other machines cannot reach a loopback address: name the host")
    }
    let used = members.flatMap { [($0.host, $0.ports.client), ($0.host, $0.ports.peer), ($0.host, $0.ports.api)] }
    guard used.allSatisfy({ (1...Int(UInt16.max)).contains($1) }), Set(used.map { "\($0) \($1)" }).count == used.count
    else {
      throw Self.wrong("--ports '\(text)' gives a port twice, or one that is not valid")
    }
    for flag in flags { try add(cache: flag) }
  }

  private static func wrong(_ text: String) -> CommandFailure { CommandFailure(text, code: .usage) }

  private mutating func add(_ word: Substring, _ ports: [Int]) throws {
    let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    let name = parts.count == 2 ? String(parts[0]) : "m\(members.count + 1)"
    let host = parts[parts.count - 1].filter { !"[]".contains($0) }.lowercased()
    guard name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }),
      !(members.map(\.name) + ["", "client", "authority"]).contains(name)
    else { throw Self.wrong("'\(name)' is taken, or is not a valid name for a member: use letters, digits, - and _") }
    if case .dns = PeerName(host), host.isEmpty || host.contains(where: { ":/*".contains($0) }) {
      throw Self.wrong("'\(host)' is not a valid host name or address: leave out scheme and port, and see --ports")
    }
    let shift =
      Self.portStep * members.count { $0.host == host || Set([$0.host, host]) == ["localhost", "127.0.0.1"] }
    members.append(Member(name: name, host: host, ports: (ports[0] &+ shift, ports[1] &+ shift, ports[2] &+ shift)))
  }

  private mutating func add(cache flag: String) throws {
    let setup: CacheSetup
    do { setup = try CacheSetup(flag: flag) } catch { throw Self.wrong(error.description) }
    guard setup.folder == nil, !setup.policy.refs.readsFiles else {
      throw Self.wrong(
        "--cache \(flag): root, refs=bazel and refs=nix need a folder, so add them to the config files afterwards")
    }
    let (name, settings) = try CachePolicy.settings(ofFlag: flag)
    let fields = settings.map { "\($0.key): \(JSONValue.text($0.value).jsonText)" }.joined(separator: ", ")
    guard caches.updateValue("    \"\(name)\": {\(fields)}", forKey: name) == nil else {
      throw Self.wrong("--cache '\(name)' is given twice")
    }
  }

  func configuration(of member: Member) -> String {
    let (here, ports) = (SettingsReader.folderVariable, member.ports)
    let files = "cert-file: \(here)/member.crt\n  key-file: \(here)/member.key\n  trusted-ca-file: \(here)/ca.crt"
    return """
      # leasehold node --config-file leasehold.yaml
      # \(here) is the folder of this file.
      name: "\(member.name)"
      data-dir: \(isForService ? "/var/lib/leasehold/cluster-\(token)" : "\(here)/data")
      initial-cluster: "\(members.map { "\($0.name)=\($0.url($0.ports.peer))" }.joined(separator: ","))"
      initial-cluster-token: "\(token)"
      listen-peer-urls: "https://\(member.listening(ports.peer))"
      initial-advertise-peer-urls: "\(member.url(ports.peer))"
      listen-client-urls: "https://\(member.listening(ports.client))"
      advertise-client-urls: "\(member.url(ports.client))"
      auto-compaction-retention: 1h

      client-transport-security:
        \(files)
        client-cert-auth: true

      peer-transport-security:
        \(files)
        client-cert-auth: true
        # Only a certificate with this name makes a peer, from whichever address it connects.
        allowed-cn: member
        skip-client-san-verification: true

      sidecar:
        api: "\(member.listening(ports.api))"
        events: \(isForService ? LocalSidecar.eventSocket : "\(here)/events.sock")
        \(files)
        caches:
      \(caches.values.sorted().joined(separator: "\n"))

      """
  }

  func instructions(in folder: String) -> [String] {
    let starts = members.map { member in
      let start =
        isForService
        ? "sudo install -o leasehold -m 600 -t /etc/leasehold \(folder)/\(member.name)/* && sudo systemctl restart leasehold-node"
        : "leasehold node --config-file \(folder)/\(member.name)/leasehold.yaml"
      return "  \(start)    # on \(member.host)"
    }
    return ["Wrote \(folder). Copy each member's folder to its machine, and start it there:"] + starts + [
      "The sidecars answer at \(members.map { $0.url($0.ports.api) }.joined(separator: " ")). For curl and leasehold, add:",
      "  --cacert \(folder)/client/ca.crt --cert \(folder)/client/client.crt --key \(folder)/client/client.key",
      "Keep \(folder)/authority away from the members: its key issues all certificates.",
    ]
  }
}
