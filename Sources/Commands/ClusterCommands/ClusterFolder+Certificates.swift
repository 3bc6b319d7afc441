import CommandSupport
import Glibc
import HostSupport
import LeaseholdNodeAccess
import PKI

/// The certificates of the machines, which the authority records under the names of their folders.
extension ClusterFolder {
  /// The common name of all members.
  static let memberName = "member"

  /// The file of a machine's present certificate; nil if the folder has none.
  func certificatePath(of name: String) -> String? {
    guard name != "authority" else { return nil }
    return [Self.memberName, "client"].map { "\(path)/\(name)/\($0).crt" }.first { realPath($0) != nil }
  }

  func certificate(of name: String) throws -> Certificate? {
    try certificatePath(of: name).map { try Certificate.load($0)[0] }
  }

  /// By name. A folder whose certificate cannot be read must not keep another machine from being revoked.
  var readableCertificates: [String: Certificate] {
    names.reduce(into: [:]) { $0[$1] = try? certificate(of: $1) }
  }

  /// The names that all members' certificates have besides their own, such as that of a load balancer.
  var sharedHosts: [String] {
    let certificates = readableCertificates
    let extras = members.compactMap { member in
      certificates[member.place.name].map { Set($0.hosts).subtracting(member.place.hostNames) }
    }
    return extras.dropFirst().reduce(extras.first ?? []) { $0.intersection($1) }.sorted()
  }

  /// Writes a member's certificate, and the authority's files that a member needs.
  @discardableResult
  static func equip(
    _ member: MemberPlace, sharedHosts: [String], in folder: String, by authority: CertificateAuthority, days: Int
  ) throws -> Certificate {
    let certificate = try authority.replace(
      memberName, of: member.name, in: folder, purpose: .peer, hosts: member.hostNames + sharedHosts, days: days)
    try save(authority.certificate.pem, as: "\(folder)/ca.crt")
    if realPath(authority.revocationListPath) != nil { try copyRevocations(of: authority, to: folder) }
    return certificate
  }

  /// Puts an extended certificate of the authority in place of the former one, wherever a folder has that.
  func install(_ extended: CertificateAuthority, after former: CertificateAuthority) throws {
    // The authority's own file comes last, so that a command that was interrupted can be repeated.
    for name in names.filter({ $0 != "authority" }) + ["authority"] where realPath("\(path)/\(name)/ca.crt") != nil {
      let file = "\(path)/\(name)/ca.crt"
      let bundle = try Certificate.load(file).map { $0.serial == former.certificate.serial ? extended.certificate : $0 }
      try Self.save(bundle.flatMap(\.pem), as: file)
    }
  }

  // MARK: Revocation lists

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
}

extension CertificateAuthority {
  /// Issues `FILE.crt` and `FILE.key` in place of those that a running process may be reading, and records the new and
  /// the former certificate for `holder`.
  @discardableResult
  func replace(
    _ file: String, of holder: String, in folder: String, purpose: CertificatePurpose, hosts: [String] = [],
    commonName: String? = nil, days: Int
  ) throws -> Certificate {
    // A file that is missing or damaged has nothing to record.
    if let former = try? Certificate.load("\(folder)/\(file).crt")[0], hasIssued(former) {
      try issued.add(former, of: holder)
    }
    let new = try issue(
      name: "\(file)-\(String(UInt32.random(in: 0 ... .max), radix: 16))", purpose: purpose,
      subjectAlternativeNames: Set(hosts).sorted(), validDays: days, commonName: commonName ?? file,
      outputDirectory: folder)
    do { try issued.add(new.certificate, of: holder) } catch {
      unlink(new.keyPath)
      unlink(new.certificatePath)
      throw error
    }
    for (draft, target) in [(new.keyPath, "\(folder)/\(file).key"), (new.certificatePath, "\(folder)/\(file).crt")] {
      // The process that reads the file may be another user's.
      var former = stat()
      if stat(target, &former) == 0, geteuid() == 0 { chown(draft, former.st_uid, former.st_gid) }
      guard rename(draft, target) == 0 else { throw CommandFailure("\(target) cannot be written: \(describe(errno))") }
    }
    return new.certificate
  }
}
