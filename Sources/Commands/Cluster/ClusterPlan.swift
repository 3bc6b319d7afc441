import FolderCore
import Settings
import SidecarCore

/// The members of a new cluster, and their config files.
struct ClusterPlan {
  /// As in the package's settings.
  private static let pauseOverHolidays: CachePolicy.Setting = ("silence", "1d")

  /// Keeps the members of two clusters apart.
  let token = String(UInt32.random(in: 0 ... .max), radix: 16)
  private(set) var members: [MemberPlace] = []
  private var caches: [String: String] = [:]
  private let isForService: Bool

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
    let line = try ConfigText.line(ofCache: flag, defaults: [Self.pauseOverHolidays])
    guard caches.updateValue(line, forKey: name) == nil else {
      throw MemberPlace.usage("--cache '\(name)' is given twice")
    }
  }

  func configuration(of member: MemberPlace) -> String {
    let (here, ports) = (SettingsReader.folderVariable, member.ports)
    let listening = member.listeningHost
    let files = """
      cert-file: \(here)/member.crt
        key-file: \(here)/member.key
        trusted-ca-file: \(here)/ca.crt
        crl-file: \(here)/ca.crl
      """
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
      # A revocation list that nobody has signed again must not stop the cluster.
      crl-check: listed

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
        api: "\(listening):\(ports.api),unix:\(isForService ? LocalSidecar.socket : "\(here)/api.sock")"
        events: \(isForService ? LocalSidecar.eventSocket : "\(here)/events.sock")
        \(files)
        caches:
      \(caches.values.sorted().joined(separator: "\n"))

      """
  }

  func instructions(in folder: String) -> [String] {
    let isSingle = members.count == 1
    let step = isSingle ? "Start the node:" : "Copy each member's folder to its machine, and start it there:"
    let sockets = isForService ? LocalSidecar.folder : "\(folder)/\(isSingle ? members[0].name : "MEMBER")"
    let client = "\(folder)/client".shellWord
    var lines = ["Wrote \(folder). \(step)"]
    lines += members.map { ClusterFolder.start(of: $0, in: folder, isForService: isForService) }
    if isForService { lines += ClusterFolder.replacementOfService }
    lines += [
      "Local programs in the node's group report hits at \(sockets)/api.sock, and subscribe at \(sockets)/events.sock.",
      "With TLS, the API is at \(members.map { $0.url($0.ports.api) }.joined(separator: " ")). For curl and leasehold, add:",
      "  --cacert \(client)/ca.crt --cert \(client)/client.crt --key \(client)/client.key",
      members[0].isLoopback
        ? "Only this machine can reach \(members[0].host). If others are to join later, begin with its host name instead."
        : "`leasehold cluster add HOST` adds a member, and `leasehold cluster attach NAME` a machine that only uses them.",
      "Keep \(folder)/authority in a safe place: its key issues all certificates, and no member needs it.",
    ]
    return lines
  }
}
