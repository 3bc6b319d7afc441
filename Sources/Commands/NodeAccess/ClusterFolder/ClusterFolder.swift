import CommandSupport
import FoundationEssentials
import Glibc
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import PKI
import Primitives

/// The folder that `leasehold cluster init` has made: the authority, a client, and a folder for each machine.
package struct ClusterFolder {
  package struct Member {
    package var place: MemberPlace
    package var text: ConfigText
    /// The settings of its config file, by their flags.
    package var values: [String: [String]]
    /// False if the user has moved the API to a Unix socket.
    package var hasAPIPort: Bool

    package var isForService: Bool { text.isForService }
  }

  private static let usualAPIPort = 7_379
  package static let memberFile = "leasehold.yaml"
  package static let sidecarFile = "sidecar.yaml"
  /// In the folder of an attached machine that `cluster remove` has removed.
  package static let removalMark = "REMOVED"
  package static let serviceData = "/var/lib/leasehold/"
  package static let listIsNotNamed =
    """
    This takes effect only on servers that are given the revocation list with --client-crl-file, --peer-crl-file \
    and --sidecar-crl-file.
    """

  package let path: String
  /// The names of all folders in it.
  package let names: [String]
  package private(set) var members: [Member] = []

  package init(_ path: String) throws {
    self.path = path
    names = ((try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []).sorted()
    for name in names where realPath("\(path)/\(name)/\(Self.memberFile)") != nil {
      members.append(try Self.member(in: "\(path)/\(name)", name))
    }
    guard !members.isEmpty, names.contains("authority") else {
      throw CommandFailure(
        """
        \(path) is not a folder of `leasehold cluster init` that contains the certificate authority: name such a \
        folder with --dir. If it is lost, see "When the folder is lost" in docs/cluster.md
        """)
    }
  }

  /// Nil unless this is the authority of such a folder.
  package init?(ofAuthority directory: String) {
    let authority = resolvedPath(directory)
    guard authority.hasSuffix("/authority") else { return nil }
    try? self.init(String(authority.dropLast("/authority".count)))
  }

  /// `--config-file` with the file of the first member in the folder `cluster` of the working directory, if there is one.
  package static func configFlagOfLocalMember() -> String? {
    let names: [String] = (try? FileManager.default.contentsOfDirectory(atPath: "cluster")) ?? []
    let files: [String] = names.sorted().map { "cluster/\($0)/\(memberFile)" }
    guard let file = files.first(where: { realPath($0) != nil }) else { return nil }
    return "--config-file \(file.shellWord)"
  }

  static func member(in folder: String, _ name: String) throws -> Member {
    let file = "\(folder)/\(memberFile)"
    let raw = try Configuration<NodeSettings>.read(["--config-file=\(file)"])
    if let fault = raw.faults.first { throw fault }
    func address(_ flag: String) throws -> (host: String, port: Int) {
      let url = raw.values[flag]?.first?.prefix { $0 != "," }.replacing("https://", with: "") ?? ""
      guard let address = PeerURL.split(url.replacing("http://", with: "")) else {
        throw CommandFailure("\(file) has no host and port in \(flag), as `leasehold cluster init` writes them")
      }
      return address
    }
    let client = try address("advertise-client-urls")
    let api = try? address("sidecar-api")
    let ports = MemberPlace.Ports(
      client: client.port, peer: try address("initial-advertise-peer-urls").port, api: api?.port ?? usualAPIPort)
    return Member(
      place: MemberPlace(name: name, host: client.host, ports: ports), text: try text(file), values: raw.values,
      hasAPIPort: api != nil)
  }

  private static func text(_ file: String) throws -> ConfigText {
    ConfigText(try WholeFile.text(file, maxBytes: Limits.maxConfigFileBytes))
  }

  private var clientURLs: [String] { members.map { $0.place.url($0.place.ports.client) } }
  package var endpoints: String { clientURLs.joined(separator: ",") }
  package var prefix: String? { members[0].values["sidecar-prefix"]?.last }

  package func isRemoved(_ name: String) -> Bool {
    [Self.removalMark, "\(Self.memberFile).removed"].contains { realPath("\(path)/\(name)/\($0)") != nil }
  }

  /// The config file of an attached machine; nil for any other name.
  package func sidecarText(of name: String) throws -> ConfigText? {
    let file = "\(path)/\(name)/\(Self.sidecarFile)"
    return realPath(file) == nil ? nil : try Self.text(file)
  }

  package func authority() throws -> CertificateAuthority {
    try CertificateAuthority.load(directory: "\(path)/authority")
  }

  /// Without this command, a power cut in the next half minute leaves new files empty.
  private static let syncOfSettings = "sudo sync -f /etc/leasehold"

  /// The command that gives a machine's folder to the package's service.
  package static func installation(of folder: String) -> String {
    "sudo install --backup=numbered -o leasehold -m 600 -t /etc/leasehold \(folder.shellWord)/* && \(syncOfSettings)"
  }

  /// The same for the renewed files alone. The service's config file may be newer than the one in the folder.
  package func installationOfCertificates(of name: String) -> String {
    let folder = "\(path)/\(name)"
    let endings = ["crt", "key"] + (realPath("\(folder)/ca.crl") == nil ? [] : ["crl"])
    let files = endings.map { "\(folder.shellWord)/*.\($0)" }.joined(separator: " ")
    return "sudo install -o leasehold -m 600 -t /etc/leasehold \(files) && \(Self.syncOfSettings)"
  }

  package func isForService(_ name: String) throws -> Bool {
    try members.first { $0.place.name == name }?.isForService ?? sidecarText(of: name)?.isForService ?? false
  }

  /// What that step does to a service that is in use.
  package static let replacementOfService = [
    "That replaces the service's settings, and keeps the former files as /etc/leasehold/NAME.~NUMBER~.",
    "The service's present caches and entries are not taken over, so their blobs would no longer expire. To keep them,",
    "run `leasehold cluster init HOST --service` on that machine, without --cache, and add the other members afterwards.",
  ]

  /// The command that starts a member, as a line of instructions.
  package static func start(of member: MemberPlace, in folder: String, isForService: Bool) -> String {
    let own = "\(folder)/\(member.name)"
    let start =
      isForService
      ? "\(installation(of: own)) && sudo systemctl restart leasehold-node"
      : "leasehold node --config-file \(own.shellWord)/\(memberFile)"
    return "  \(start)    # on \(member.host)"
  }

  // MARK: Writing

  /// A file keeps its mode, because the user may have added a password.
  package static func save(_ bytes: [UInt8], as path: String) throws {
    var former = stat()
    let mask = umask(stat(path, &former) == 0 ? ~former.st_mode & 0o777 : 0o022)
    defer { umask(mask) }
    if let reason = WholeFile.replace(path, with: bytes) { throw CommandFailure(reason) }
  }

  /// Lets the group reach the sockets in a new folder. Keys and data have modes of their own.
  package static func letGroupPass(_ folder: String) throws {
    guard chmod(folder, 0o710) == 0 else { throw CommandFailure("\(folder) cannot be changed: \(describe(errno))") }
  }

  /// Makes a folder whose files appear all at once, or not at all.
  package static func make(_ target: String, _ fill: (_ draft: String) async throws -> Void) async throws {
    let draft = "\(target).\(String(UInt32.random(in: 0 ... .max), radix: 16))"
    do {
      try await fill(draft)
      guard rename(draft, target) == 0 else { throw CommandFailure("\(target) cannot be made: \(describe(errno))") }
    } catch {
      if realPath(draft) != nil { try FileManager.default.removeItem(atPath: draft) }
      throw error
    }
  }

  /// Gives the attached sidecars the present members in place of `former`'s. Returns what the user has to know.
  package func updateSidecars(after former: ClusterFolder) throws -> [String] {
    let memberURLs = Set(former.clientURLs + clientURLs)
    var changed: [String] = []
    for name in names {
      guard var text = try sidecarText(of: name) else { continue }
      let given = text.value(of: "endpoints")?.split(separator: ",").map { String($0.filter { $0 != " " }) } ?? []
      // Any other address is the user's choice, such as a load balancer.
      let others = given.filter { !memberURLs.contains($0) }
      guard others.count < given.count, others + clientURLs != given else { continue }
      text.set("endpoints", (others + clientURLs).joined(separator: ","))
      try Self.save(Array(text.text.utf8), as: "\(path)/\(name)/\(Self.sidecarFile)")
      changed.append(name)
    }
    if changed.isEmpty { return [] }
    return [
      """
      \(Self.sidecarFile) of \(changed.joined(separator: ", ")) now names the present members, for new machines. \
      Attached sidecars learn the members by themselves.
      """
    ]
  }
}
