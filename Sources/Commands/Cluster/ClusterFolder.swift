import FoundationEssentials
import Glibc
import HostSupport
import PKI
import Primitives
import Settings

/// The folder that `leasehold cluster init` has made: the authority, a client, and a folder for each machine.
struct ClusterFolder {
  struct Member {
    var place: MemberPlace
    var text: ConfigText
    /// The settings of its config file, by their flags.
    var values: [String: [String]]
    /// False if the user has moved the API to a Unix socket.
    var hasAPIPort: Bool

    var isForService: Bool { text.value(of: "data-dir")?.hasPrefix(ClusterFolder.serviceData) == true }
  }

  private static let usualAPIPort = 7_379
  static let memberFile = "leasehold.yaml"
  static let sidecarFile = "sidecar.yaml"
  static let serviceData = "/var/lib/leasehold/"
  static let listIsNotNamed =
    """
    This takes effect only on servers that are given the revocation list with --client-crl-file, --peer-crl-file \
    and --sidecar-crl-file.
    """

  let path: String
  /// The names of all folders in it.
  let names: [String]
  private(set) var members: [Member] = []

  init(_ path: String) throws {
    self.path = path
    names = ((try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []).sorted()
    for name in names where realPath("\(path)/\(name)/\(Self.memberFile)") != nil {
      members.append(try Self.member(in: "\(path)/\(name)", name))
    }
    guard !members.isEmpty, names.contains("authority") else {
      throw CommandFailure(
        """
        \(path) is not a folder of `leasehold cluster init` that contains the certificate authority: name such a \
        folder with --dir
        """)
    }
  }

  /// Nil unless this is the authority of such a folder.
  init?(ofAuthority directory: String) {
    let authority = resolvedPath(directory)
    guard authority.hasSuffix("/authority") else { return nil }
    try? self.init(String(authority.dropLast("/authority".count)))
  }

  private static func member(in folder: String, _ name: String) throws -> Member {
    let file = "\(folder)/\(memberFile)"
    let raw = try Configuration<NodeSettings>.read(["--config-file=\(file)"])
    if let fault = raw.faults.first { throw fault }
    func address(_ flag: String) throws -> (host: String, port: Int) {
      let url = raw.values[flag]?.first?.prefix { $0 != "," }.replacing("https://", with: "") ?? ""
      guard let colon = url.lastIndex(of: ":"), let port = Int(url[colon...].dropFirst()) else {
        throw CommandFailure("\(file) has no host and port in \(flag), as `leasehold cluster init` writes them")
      }
      return (url[..<colon].filter { !"[]".contains($0) }, port)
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

  var endpoints: String { members.map { $0.place.url($0.place.ports.client) }.joined(separator: ",") }
  var prefix: String? { members[0].values["sidecar-prefix"]?.last }

  func authority() throws -> CertificateAuthority { try CertificateAuthority.load(directory: "\(path)/authority") }

  /// The command that starts a member, as a line of instructions.
  static func start(of member: MemberPlace, in folder: String, isForService: Bool) -> String {
    let own = "\(folder)/\(member.name)"
    let start =
      isForService
      ? "sudo install -o leasehold -m 600 -t /etc/leasehold \(own)/* && sudo systemctl restart leasehold-node"
      : "leasehold node --config-file \(own)/\(memberFile)"
    return "  \(start)    # on \(member.host)"
  }

  // MARK: Writing

  /// A file keeps its mode, because the user may have added a password.
  static func save(_ bytes: [UInt8], as path: String) throws {
    var former = stat()
    let mask = umask(stat(path, &former) == 0 ? ~former.st_mode & 0o777 : 0o022)
    defer { umask(mask) }
    if let reason = WholeFile.replace(path, with: bytes) { throw CommandFailure(reason) }
  }

  /// Makes a folder whose files appear all at once, or not at all.
  static func make(_ target: String, _ fill: (_ draft: String) async throws -> Void) async throws {
    let draft = "\(target).\(String(UInt32.random(in: 0 ... .max), radix: 16))"
    do {
      try await fill(draft)
      guard rename(draft, target) == 0 else { throw CommandFailure("\(target) cannot be made: \(describe(errno))") }
    } catch {
      if realPath(draft) != nil { try FileManager.default.removeItem(atPath: draft) }
      throw error
    }
  }

  /// Writes a member's certificate, and the authority's files that a member needs.
  static func equip(_ member: MemberPlace, in folder: String, by authority: CertificateAuthority, days: Int) throws {
    try authority.replace("member", in: folder, purpose: .peer, hosts: member.hostNames, days: days)
    try save(authority.certificate.pem, as: "\(folder)/ca.crt")
    if realPath(authority.revocationListPath) != nil { try copyRevocations(of: authority, to: folder) }
  }

  private static func copyRevocations(of authority: CertificateAuthority, to folder: String) throws {
    try save(try RevocationList.load(authority.revocationListPath).flatMap(\.pem), as: "\(folder)/ca.crl")
  }

  /// Copies the authority's list into the folders of the members that name it. Returns what the user has to do.
  func distributeRevocations() throws -> [String] {
    let listing = members.filter { $0.values["client-crl-file"] != nil }.map(\.place.name)
    for name in listing { try Self.copyRevocations(of: try authority(), to: "\(path)/\(name)") }
    let others = members.map(\.place.name).filter { !listing.contains($0) }
    var lines: [String] = []
    if !listing.isEmpty {
      lines.append(
        """
        Copy the new ca.crl from the folders of \(listing.joined(separator: ", ")) to these members. No restart \
        is needed.
        """
      )
    }
    if !others.isEmpty {
      lines.append(
        "This has no effect on \(others.joined(separator: ", ")), whose config files name no revocation list: copy ca.crl there, "
          + "add `crl-file: ${CONFIG_DIR}/ca.crl` below each trusted-ca-file and `crl-check: listed` at the top, and restart."
      )
    }
    return lines
  }

  /// Gives the attached sidecars the present members. Returns what the user has to do.
  func updateSidecars() throws -> [String] {
    var changed: [String] = []
    for name in names where realPath("\(path)/\(name)/\(Self.sidecarFile)") != nil {
      let file = "\(path)/\(name)/\(Self.sidecarFile)"
      var text = try Self.text(file)
      guard text.value(of: "endpoints") != endpoints else { continue }
      text.set("endpoints", endpoints)
      try Self.save(Array(text.text.utf8), as: file)
      changed.append(name)
    }
    if changed.isEmpty { return [] }
    return [
      """
      \(Self.sidecarFile) of \(changed.joined(separator: ", ")) now names the present members. Copy each file to \
      its machine before the next restart; until then the sidecars use the members that they already know.
      """
    ]
  }
}

extension CertificateAuthority {
  /// Issues `FILE.crt` and `FILE.key` in place of those that a running process may be reading.
  func replace(
    _ file: String, in folder: String, purpose: CertificatePurpose, hosts: [String] = [], commonName: String? = nil,
    days: Int
  ) throws {
    let issued = try issue(
      name: "\(file)-\(String(UInt32.random(in: 0 ... .max), radix: 16))", purpose: purpose,
      subjectAlternativeNames: hosts, validDays: days, commonName: commonName ?? file, outputDirectory: folder)
    for (draft, target) in [
      (issued.keyPath, "\(folder)/\(file).key"), (issued.certificatePath, "\(folder)/\(file).crt"),
    ] {
      // The process that reads the file may be another user's.
      var former = stat()
      if stat(target, &former) == 0, geteuid() == 0 { chown(draft, former.st_uid, former.st_gid) }
      guard rename(draft, target) == 0 else { throw CommandFailure("\(target) cannot be written: \(describe(errno))") }
    }
  }
}
