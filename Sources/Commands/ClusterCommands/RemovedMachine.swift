import CommandSupport
import HostSupport
import LeaseholdNodeAccess
import PKI
import Primitives

/// Takes the rights of a machine that `cluster remove` has removed.
struct RemovedMachine {
  private static let leastListDays: Int = 365
  private static let daySeconds: Int64 = 86_400

  let name: String
  /// The folder after the removal.
  let cluster: ClusterFolder

  /// Revokes the machine's certificates, or says why they stay valid.
  func shutOut() throws {
    guard let file = cluster.certificatePath(of: name) else {
      return Console.say(
        "\(cluster.path) has no certificate of \(name). If it has one, revoke that with \(command("FILE"))")
    }
    let present: Certificate = try Certificate.load(file)[0]
    let authority: CertificateAuthority = try cluster.authority()
    guard authority.hasIssued(present) else {
      return Console.say("Its certificate \(file) stays valid until its issuer revokes it: \(present.issuer)")
    }
    let revocation: Revocation = try Revocation(ofMachine: name, present: present, in: cluster)
    let sharers: [String] = cluster.readableCertificates
      .filter { !cluster.isRemoved($0.key) && $0.key != name && revocation.covers($0.value) }.keys.sorted()
    guard sharers.isEmpty else {
      return Console.say(
        """
        Its certificate stays valid, because that would also shut out \(sharers.joined(separator: ", ")). Give \
        each machine its own with `leasehold cluster renew`, copy the new files, and repeat this command.
        """)
    }
    guard try hasConsent() else { return Console.say("Its certificate stays valid until you run: \(command(file))") }
    try revocation.carryOut(listValidDays: try Self.listDays(of: authority))
    let news: String = "Revoked \(Figures.count(revocation.count, "certificate")) of \(name)."
    for line in try [news] + cluster.distributeRevocations() + revocation.limits { Console.say(line) }
  }

  /// A member can never return. An attached machine may be merely down, or one of many runners with one certificate.
  private func hasConsent() throws -> Bool {
    guard cluster.isRemoved(name) else { return false }
    guard try cluster.sidecarText(of: name) != nil else { return true }
    guard Console.hasPerson else { return false }
    return Console.asks(
      "Revoke the certificates of \(name)? That also shuts out each machine with a copy of its folder.")
  }

  private func command(_ file: String) -> String {
    "leasehold pki revoke --dir \(cluster.path)/authority --cert \(file)"
  }

  /// The new list must not end before the present one.
  private static func listDays(of authority: CertificateAuthority) throws -> Int {
    guard realPath(authority.revocationListPath) != nil else { return leastListDays }
    let end: Int64 = try RevocationList.load(authority.revocationListPath).compactMap(\.nextUpdate).max() ?? 0
    return max(leastListDays, Int((end - currentUnixSeconds()) / daySeconds) + 1)
  }
}
