import LeaseholdSettings
import PKI
import Wire

/// The TLS files between members, which are only of use as a set: the other members must accept this one's certificate.
/// `check-config`, a start, a reload and `doctor` all ask here.
package struct MemberFiles: Sendable {
  /// Why a member with the same settings would refuse a certificate.
  package struct Refusal: Sendable, CustomStringConvertible {
    let file: String
    let reason: String

    package var description: String { "the other members would refuse \(file): \(reason)" }
    /// For a message that has named the file.
    var problem: String { "the other members would refuse it: \(reason)" }
  }

  private let settings: NodeSettings.PeerTLS
  private let authoritiesPath: String
  /// The hosts at which the others dial this member.
  private let hosts: [String]

  /// Nil if members do not check each other's certificates.
  package init?(of node: NodeSettings) {
    guard let tls = node.cluster.peerTLS, tls.selfSigned == nil, let authorities = tls.trustedCAFile else { return nil }
    settings = tls
    authoritiesPath = authorities
    hosts = node.advertisePeerURLs.compactMap { url -> String? in
      if url.isSecure, case .tcp(let host, _) = url.address { host } else { nil }
    }
  }

  /// The revocation list is not among them: it is also taken when it shuts out this member.
  var paths: [String] {
    let dialling: [String] = settings.dialling.map { [$0.certificateFile, $0.keyFile] } ?? []
    return [settings.certificateFile, settings.keyFile, authoritiesPath] + dialling
  }

  /// Nil unless this file is one of the set.
  func including(_ path: String) -> MemberFiles? { paths.contains(path) ? self : nil }

  /// Reads the files, so it blocks. A certificate's validity in time is left to `doctor`.
  package func refusals() throws(PKIError) -> [Refusal] {
    let store: TrustStore = try TrustStore.load(caPath: authoritiesPath)
    let shownFile: String = settings.dialling?.certificateFile ?? settings.certificateFile
    let shown: [[UInt8]] = try Self.chain(shownFile, key: settings.dialling?.keyFile ?? settings.keyFile)
    let served: [[UInt8]] = try Self.chain(settings.certificateFile, key: settings.keyFile)
    var refusals: [Refusal] = []
    let dialler: TrustQuestion = TrustQuestion(chain: shown, host: nil, occasion: .review)
    if case .failure(let error) = PeerTrust.judgeDialler(dialler, store, settings) {
      refusals.append(Refusal(file: shownFile, reason: "\(error)"))
    }
    for host in hosts {
      let server: TrustQuestion = TrustQuestion(chain: served, host: host, occasion: .review)
      guard case .failure(let error) = PeerTrust.judgeServer(server, store) else { continue }
      refusals.append(Refusal(file: settings.certificateFile, reason: "\(error)"))
    }
    return refusals
  }

  /// Throws the first reason why a reload must not take the files.
  func check() throws(PKIError) {
    guard let refusal = try refusals().first else { return }
    throw .malformed(source: refusal.file, reason: refusal.problem)
  }

  private static func chain(_ certificate: String, key: String) throws(PKIError) -> [[UInt8]] {
    try CertifiedKey.load(certificatePath: certificate, keyPath: key).chain.map(\.der)
  }
}
