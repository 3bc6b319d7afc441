import HostSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import Primitives
import SidecarCore

/// The members of a new cluster, and their config files.
struct ClusterPlan {
  /// Keeps the members of two clusters apart.
  let token = String(UInt32.random(in: 0 ... .max), radix: 16)
  private(set) var members: [MemberPlace] = []
  private var caches: [String: String] = [:]
  private let isForService: Bool
  /// The settings of this machine's service, if the only member takes its place.
  private var present: ConfigText?

  init(hosts: [String], caches flags: [String], ports text: String, isForService: Bool) throws {
    self.isForService = isForService
    let ports = try MemberPlace.Ports(text)
    for word in hosts.flatMap({ $0.split(separator: ",") }) {
      members.append(try MemberPlace.parse(word, ports: ports, beside: members))
    }
    guard members.count == 1 || members.count >= 3 else {
      throw MemberPlace.usage("two members stop when either one is lost: name one host, or three hosts")
    }
    for flag in flags { try add(cache: flag) }
    if flags.isEmpty, isForService, members.count == 1 { try takeOverService() }
  }

  private mutating func takeOverService() throws {
    let file = LocalSidecar.settingsFile
    let settings = try NodeSettings(try Configuration<NodeSettings>.read(["--config-file=\(file)"]))
    guard settings.sidecar != nil else { throw MemberPlace.usage("\(file) has no cache: name one with --cache") }
    guard settings.clientTLS == nil, settings.cluster.peerTLS == nil, settings.cluster.initial.members.count == 1 else {
      throw MemberPlace.usage("\(file) has TLS or other members already: `leasehold cluster renew` renews certificates")
    }
    try MemberPlace.check(name: settings.name, taken: [])
    members[0].name = settings.name
    present = ConfigText(try WholeFile.text(file, maxBytes: Limits.maxConfigFileBytes))
  }

  private mutating func add(cache flag: String) throws {
    let setup: CacheSetup
    do { setup = try CacheSetup(flag: flag) } catch { throw MemberPlace.usage(error.description) }
    guard setup.store == nil, !setup.policy.refs.readsFiles else {
      throw MemberPlace.usage(
        "--cache \(flag): root, refs=bazel and refs=nix need a folder: give a root to `leasehold cluster attach`, "
          + "and add refs to the config files afterwards")
    }
    let name = setup.policy.name
    let line = try ConfigText.line(ofCache: flag)
    guard caches.updateValue(line, forKey: name) == nil else {
      throw MemberPlace.usage("--cache '\(name)' is given twice")
    }
  }

  func configuration(of member: MemberPlace) -> String {
    present.map { Self.secured($0, as: member, token: token) } ?? newConfiguration(of: member)
  }

  private static let certificateFiles = [
    ("cert-file", "member.crt"), ("key-file", "member.key"), ("trusted-ca-file", "ca.crt"), ("crl-file", "ca.crl"),
  ].map { (key: $0, path: "\(SettingsReader.folderVariable)/\($1)") }

  private static var fileLines: String { certificateFiles.map { "\($0.key): \($0.path)" }.joined(separator: "\n  ") }

  private static var transportSecurity: String {
    """
    # A revocation list that nobody has signed again must not stop the cluster.
    crl-check: listed
    client-transport-security:
      \(fileLines)
      client-cert-auth: true
    peer-transport-security:
      \(fileLines)
      client-cert-auth: true
      # Only a certificate with this name makes a peer, from whichever address it connects.
      allowed-cn: member
      skip-client-san-verification: true
    """
  }

  /// The same settings with ports that have TLS. The Unix sockets stay.
  private static func secured(_ present: ConfigText, as member: MemberPlace, token: String) -> String {
    var text = present
    let listening = member.listeningHost
    func withSockets(_ address: String, of key: String, in section: String? = nil) -> String {
      let sockets = present.value(of: key, in: section)?.split(separator: ",").filter { $0.contains("unix:") } ?? []
      return ([address] + sockets.map(String.init)).joined(separator: ",")
    }
    let clientURL = "https://\(listening):\(member.ports.client)"
    text.set("listen-client-urls", withSockets(clientURL, of: "listen-client-urls"))
    text.set("advertise-client-urls", member.url(member.ports.client))
    text.set("initial-advertise-peer-urls", member.url(member.ports.peer))
    text.set("listen-peer-urls", "https://\(listening):\(member.ports.peer)")
    text.set("initial-cluster-token", token)
    text.set("initial-cluster", "\(member.name)=\(member.url(member.ports.peer))")
    for (key, path) in certificateFiles.reversed() { text.set(key, path, in: "sidecar") }
    text.set("api", withSockets("\(listening):\(member.ports.api)", of: "api", in: "sidecar"), in: "sidecar")
    return "\(text.text.trimmed)\n\n\(transportSecurity)\n"
  }

  private var cacheLines: [String] {
    caches.isEmpty ? ["  # caches:", "  #   blobs: {ttl: 7d}"] : ["  caches:"] + caches.values.sorted()
  }

  private func newConfiguration(of member: MemberPlace) -> String {
    let here = SettingsReader.folderVariable
    let ports = member.ports
    let listening = member.listeningHost
    return """
      # leasehold node --config-file leasehold.yaml
      # \(here) is the folder of this file.
      name: "\(member.name)"
      data-dir: \(isForService ? "/var/lib/leasehold/cluster-\(token)" : "\(here)/data")
      initial-cluster: "\(members.map { "\($0.name)=\($0.url($0.ports.peer))" }.joined(separator: ","))"
      initial-cluster-token: "\(token)"
      listen-peer-urls: "https://\(listening):\(ports.peer)"
      initial-advertise-peer-urls: "\(member.url(ports.peer))"
      listen-client-urls: "https://\(listening):\(ports.client)\(isForService ? ",unix://\(LocalSidecar.etcdSocket)" : "")"
      advertise-client-urls: "\(member.url(ports.client))"
      auto-compaction-retention: 1h
      \(Self.transportSecurity)
      sidecar:
        api: "\(listening):\(ports.api),unix:\(isForService ? LocalSidecar.socket : "\(here)/api.sock")"
        events: \(isForService ? LocalSidecar.eventSocket : "\(here)/events.sock")
        \(Self.fileLines)
      \(cacheLines.joined(separator: "\n"))

      """
  }

  func instructions(in folder: String) -> [String] {
    let isSingle = members.count == 1
    let step = isSingle ? "Start the node:" : "Copy each member's folder to its machine, and start it there:"
    let sockets = isForService ? LocalSidecar.folder : "\(folder)/\(isSingle ? members[0].name : "MEMBER")"
    let client = "\(folder)/client".shellWord
    var lines = ["Wrote \(folder). \(step)"]
    lines += members.map { ClusterFolder.start(of: $0, in: folder, isForService: isForService) }
    if present != nil {
      lines.append("The service keeps its name, its entries and the settings of \(LocalSidecar.settingsFile).")
    } else if isForService {
      lines += ClusterFolder.replacementOfService
    }
    let hasCache = present != nil || !caches.isEmpty
    if !hasCache {
      lines.append(
        "There is no --cache, so this serves only a CI engine. You can add caches to the config files later.")
    }
    let use = hasCache ? "report hits" : "use the API"
    lines += [
      "Local programs in the node's group \(use) at \(sockets)/api.sock, and subscribe at \(sockets)/events.sock.",
      "With TLS, the API is at \(members.map { $0.url($0.ports.api) }.joined(separator: " ")). For curl and leasehold, add:",
      "  --cacert \(client)/ca.crt --cert \(client)/client.crt --key \(client)/client.key",
      members[0].isLoopback
        ? "Only this machine can reach \(members[0].host). If others are to join later, begin with its host name instead."
        : "`leasehold cluster add HOST` adds a member, and `leasehold cluster attach NAME` a machine that only uses them.",
      "Keep the whole folder \(folder) in a safe place, off the members, and in your backups: `leasehold cluster` needs it.",
      "The key in \(folder)/authority issues all certificates, and no member needs it.",
    ]
    return lines
  }
}
