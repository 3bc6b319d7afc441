import LeaseholdNodeAccess
import PKI

/// The certificates that have to be revoked to shut out one machine.
struct Revocation {
  private let authority: CertificateAuthority
  private var certificates: [Certificate] = []
  /// The namesakes of these are revoked too, because the authority may have issued some before it kept a record.
  private var models: [Certificate] = []
  /// The machine's new certificate, which stays valid.
  private var successor: Certificate?
  /// The later namesakes that stay valid.
  private var laterCount = 0

  /// An authority outside of a cluster's folder knows no machines. It revokes the certificate and its earlier namesakes,
  /// so that a key can be replaced without a pause.
  init(of given: Certificate, by authority: CertificateAuthority) throws {
    self.authority = authority
    certificates = [given]
    for holder in try authority.issued.holders(of: given) {
      let namesakes = try authority.issued.certificates(of: holder).filter(given.isNamesake)
      guard let place = namesakes.firstIndex(where: { $0.serial == given.serial }) else { continue }
      certificates += namesakes[(place + 1)...]
      laterCount += try namesakes[..<place].count { try !authority.hasRevoked($0) }
    }
  }

  /// All certificates of the machine that has or had the given one.
  init(of given: Certificate, in cluster: ClusterFolder) throws {
    authority = try cluster.authority()
    certificates = [given]
    guard authority.hasIssued(given) else { return }
    try include(Self.machines(with: given, in: cluster, authority), like: given, in: cluster)
  }

  /// All certificates of a member but its new one.
  init(ofMember name: String, except successor: Certificate, in cluster: ClusterFolder) throws {
    authority = try cluster.authority()
    self.successor = successor
    try include([name], like: successor, in: cluster)
  }

  /// All certificates of a machine; `present` is one of them.
  init(ofMachine name: String, present: Certificate, in cluster: ClusterFolder) throws {
    authority = try cluster.authority()
    try include([name], like: present, in: cluster)
  }

  func covers(_ certificate: Certificate) -> Bool { certificates.contains { $0.serial == certificate.serial } }

  private static func machines(with given: Certificate, in cluster: ClusterFolder, _ authority: CertificateAuthority)
    throws -> Set<String>
  {
    let present = cluster.readableCertificates
    var names = Set(try authority.issued.holders(of: given))
    // `pki issue --name member` does not say which member a certificate is for.
    if present[ClusterFolder.memberName] == nil { names.remove(ClusterFolder.memberName) }
    names.formUnion(present.filter { $0.value.serial == given.serial }.keys)
    guard names.isEmpty, let commonName = given.commonName else { return names }
    // A copy of a certificate from before the record. Members on one host have the same names.
    let namesakes = present.filter { $0.value.isNamesake(of: given) }.keys
    if namesakes.count == 1 { return Set(namesakes) }
    return Set(cluster.names).intersection([CertificateRole.holder(in: commonName)])
  }

  private mutating func include(_ machines: Set<String>, like sample: Certificate, in cluster: ClusterFolder) throws {
    let present = cluster.readableCertificates.filter { authority.hasIssued($0.value) }
    for name in machines.sorted() {
      let recorded = try authority.issued.certificates(of: name)
      if let own = present[name] {
        certificates += recorded + [own]
      } else {
        // Without a folder, only the hosts tell two servers of one name apart.
        certificates += recorded.filter { $0.hosts == sample.hosts }
      }
    }
    let others = try present.filter { try !machines.contains($0.key) && !authority.hasRevoked($0.value) }.values
    let unshared = certificates.filter { certificate in
      !others.contains { $0.isNamesake(of: certificate) && $0.serial != certificate.serial }
    }
    let issuedByHand = try authority.issued.certificates(of: ClusterFolder.memberName)
    certificates += issuedByHand.filter { certificate in unshared.contains(where: certificate.isNamesake) }
    var serials = Set([successor?.serial].compactMap(\.self))
    certificates = certificates.filter { serials.insert($0.serial).inserted }
    if !authority.issued.isComplete { models = unshared }
  }

  var count: Int { certificates.count }

  func carryOut(listValidDays: Int) throws {
    try authority.revoke(certificates, namesakesOf: models, before: successor, listValidDays: listValidDays)
  }

  /// What stays valid, or may.
  var limits: [String] {
    var lines: [String] = []
    if laterCount > 0 {
      lines.append(
        "Later certificates with this name stay valid: \(laterCount). Revoke the newest one to revoke them all.")
    }
    guard !authority.issued.isComplete else { return lines }
    let lack = "This authority has no record of the certificates that it issued before release 0.6."
    guard models.isEmpty else {
      return lines + [
        """
        \(lack) The members refuse all earlier certificates with the same name and hosts. Other programs \
        that read ca.crl accept them until they expire.
        """
      ]
    }
    return lines + [
      """
      \(lack) If this machine has another one from that time, it stays valid until it expires: revoke a copy of \
      it too, or change the authority.
      """
    ]
  }
}
