import Primitives
import SidecarCore
import TextFormats

/// Finds certificates and revocation lists that are not valid yet or expire soon, lists that are out of date, and
/// clients that are refused.
enum CertificateDiagnosis {
  private static let soonMilliseconds: Int64 = 30 * 86_400_000
  /// Programs renew a certificate with a third of its lifetime left, and one of up to a month with a tenth.
  /// Config/alerts.yaml has the same shares.
  private static let lateShare: Int64 = 4
  private static let shortLifeMilliseconds: Int64 = 31 * 86_400_000
  private static let lateShareOfShortLife: Int64 = 20

  private static func renewal(isInImage: Bool) -> String {
    "`leasehold \(isInImage ? "pki issue" : "cluster renew")` or your own authority makes one"
  }

  /// `own` are the certificates of the command that asks.
  static func findings(_ checkup: Checkup, own: [Checkup.Certificate]) -> [Finding] {
    let now = checkup.wallMilliseconds
    let isInImage = checkup.isInImage
    let certificates = own + checkup.certificates
    var troubles = joined(certificates).compactMap { trouble(with: $0, at: now, isInImage: isInImage) }
    troubles += checkup.revocationFiles.compactMap { trouble(with: $0, at: now, isInImage: isInImage) }
    troubles += outdated(checkup.revocationFiles, ownName: checkup.name)
    troubles += checkup.refusedClients.sorted { $0.name < $1.name }.map { refusal($0, at: now, isInImage: isInImage) }
    if !troubles.isEmpty { return troubles }
    guard let first = certificates.min(by: { $0.endsMilliseconds < $1.endsMilliseconds }) else { return [] }
    let name = first.file + place(first.machine)
    return [Finding(.well, .certificate, "the first to expire is \(name), on \(day(first.endsMilliseconds))")]
  }

  private static func day(_ milliseconds: Int64) -> Substring {
    TimestampText.text(milliseconds: milliseconds).prefix { $0 != "T" }
  }

  private static func place(_ machine: String?) -> String { machine.map { " on \($0)" } ?? "" }

  /// Many runners may have the same certificate. They get one finding.
  private static func joined(_ certificates: [Checkup.Certificate]) -> [Checkup.Certificate] {
    var distinct: [Checkup.Certificate] = []
    var machines: [Checkup.Certificate: [String]] = [:]
    for var certificate in certificates {
      guard let machine = certificate.machine.take() else { continue }
      if machines[certificate] == nil { distinct.append(certificate) }
      machines[certificate, default: []].append(machine)
    }
    return certificates.filter { $0.machine == nil }
      + distinct.map { certificate in
        var named = certificate
        named.machine = FleetDiagnosis.list(machines[certificate, default: []].sorted())
        return named
      }
  }

  private static func trouble(with certificate: Checkup.Certificate, at now: Int64, isInImage: Bool) -> Finding? {
    let name = "\(certificate.file)\(place(certificate.machine)) (\(certificate.use))"
    if let problem = certificate.problem { return unreadable(name, problem, isInImage: isInImage) }
    return validity(
      of: name, from: certificate.beginsMilliseconds, until: certificate.endsMilliseconds, at: now,
      remedy: "replace the file; the new one is loaded without a restart (\(renewal(isInImage: isInImage)))")
  }

  private static func trouble(with list: Checkup.RevocationFile, at now: Int64, isInImage: Bool) -> Finding? {
    let name = "\(list.file)\(place(list.machine)) (revocation list for \(list.use))"
    if let problem = list.problem { return unreadable(name, problem, isInImage: isInImage) }
    guard list.isStrict, let last = list.endsMilliseconds else { return nil }
    return validity(
      of: name, from: list.signedMilliseconds, until: last, at: now,
      remedy: """
        with an expired list, all certificates are refused: sign it again with `leasehold pki revoke --dir FOLDER`, \
        and replace the file
        """)
  }

  private static func unreadable(_ name: String, _ problem: String, isInImage: Bool) -> Finding {
    let hint = isInImage ? "" : " (`leasehold cluster renew` prints the command)"
    return Finding(
      .fault(.unusableCertificate), .certificate, "\(name) cannot be used: \(problem)",
      remedy: """
        put the whole file there, a certificate with its key, and let the service's user read it\(hint): \
        the version that was loaded earlier is used only until the process exits
        """)
  }

  private static func early(_ name: String, until first: Int64, at now: Int64) -> Finding {
    Finding(
      .fault(.unusableCertificate), .certificate,
      "\(name) is not valid yet: it begins at \(TimestampText.text(milliseconds: first))",
      remedy: """
        the sidecar's clock says \(TimestampText.text(milliseconds: now)). If that is wrong, correct it with NTP; \
        otherwise replace the file with one from a machine whose clock is right
        """)
  }

  private static func validity(of name: String, from first: Int64, until last: Int64, at now: Int64, remedy: String)
    -> Finding?
  {
    guard first <= now else { return early(name, until: first, at: now) }
    let left = last - now
    guard left > 0 else {
      return Finding(.fault(.expiringCertificate), .certificate, "\(name) has expired", remedy: remedy)
    }
    let isShortLived = last - first <= shortLifeMilliseconds
    let isLate = left < (last - first) / (isShortLived ? lateShareOfShortLife : lateShare)
    guard left < soonMilliseconds, isLate || !isShortLived else { return nil }
    return Finding(
      isLate ? .fault(.expiringCertificate) : .note, .certificate,
      "\(name) expires in \(Figures.duration(seconds: Double(left) / 1_000))",
      remedy: remedy)
  }

  /// Finds the members that lack entries of a newer list.
  private static func outdated(_ files: [Checkup.RevocationFile], ownName: String?) -> [Finding] {
    let byUse = Dictionary(grouping: files.filter { $0.problem == nil }, by: \.use)
    return byUse.sorted { $0.key < $1.key }.compactMap { use, files in
      let newest = files.max { ($0.signedMilliseconds, $0.entries) < ($1.signedMilliseconds, $1.entries) }
      guard let newest, let source = newest.machine ?? ownName else { return nil }
      let stale = files.filter { $0.entries != newest.entries }.compactMap { $0.machine ?? ownName }
      guard !stale.isEmpty else { return nil }
      return Finding(
        .fault(.differentRevocations), .certificate,
        "the revocation list for \(use) on \(FleetDiagnosis.list(stale.sorted())) differs from the newer one on \(source)",
        remedy: "copy the authority's ca.crl to all members: until then, a revoked certificate may still be accepted")
    }
  }

  private static func refusal(_ client: Checkup.RefusedClient, at now: Int64, isInImage: Bool) -> Finding {
    let renewal = Self.renewal(isInImage: isInImage)
    let issuing = isInImage ? "pki issue" : "cluster attach \(client.name)"
    return switch client.reason {
    case .expired:
      Finding(
        .fault(.expiringCertificate), .certificate,
        "\(client.name) is refused: its certificate expired on \(day(client.endsMilliseconds))",
        remedy: "copy a new certificate to that machine (\(renewal)), or stop the program that uses the old one")
    case .early: early("\(client.name) is refused, because its certificate", until: client.beginsMilliseconds, at: now)
    case .revoked:
      Finding(
        .note, .certificate, "\(client.name) is refused: its certificate has been revoked",
        remedy: "stop the program that uses it, or give it a new one with `leasehold \(issuing)`")
    }
  }
}
