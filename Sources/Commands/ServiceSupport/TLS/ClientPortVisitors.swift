import HostSupport
import InsightCore
import PKI
import Synchronization

/// Remembers the certificates that clients have shown at a member's client port or at the port of a sidecar's API, for
/// `doctor` and the metrics.
package final class ClientPortVisitors: Sendable {
  private struct State {
    var trust: LiveTrust?
    /// The last certificate of each common name, in DER.
    var accepted: [String: [UInt8]] = [:]
    var refused: [String: (client: Checkup.RefusedClient, atMilliseconds: Int64)] = [:]
  }

  private static let maxNames = 4_096
  /// A sidecar that is refused tries again every few seconds.
  private static let refusalMemoryMilliseconds: Int64 = 15_000

  private let state = Mutex(State())

  package init() {}

  func follow(_ trust: LiveTrust) { state.withLock { $0.trust = trust } }

  package var revocationLists: [UInt8] { state.withLock { $0.trust }?.current.revocationLists ?? [] }

  package func note(_ verdict: Result<VerifiedPeer, any Error>, on der: [UInt8]) {
    switch verdict {
    case .success(let peer): if let name = peer.commonName { noteAccepted(der, name) }
    case .failure(let error):
      if case .expired? = error as? TrustError { noteRefused(der, .expired) }
      if case .revoked? = error as? TrustError { noteRefused(der, .revoked) }
      if case .notYetValid(_, let until)? = error as? TrustError { noteRefused(der, .early, until: until) }
    }
  }

  private func noteAccepted(_ der: [UInt8], _ commonName: String) {
    state.withLock { state in
      // A certificate is asked for right after its handshake.
      if state.accepted.count >= Self.maxNames { state.accepted = [:] }
      state.accepted[commonName] = der
    }
  }

  /// `until` may be the beginning of an authority in the certificate's chain.
  private func noteRefused(_ der: [UInt8], _ reason: Checkup.RefusedClient.Reason, until: Int64? = nil) {
    guard let certificate = try? Certificate(der: der), let commonName = certificate.commonName else { return }
    // If it is the authority that has expired, the member's own files show that.
    guard reason != .expired || certificate.notAfter <= currentUnixSeconds() else { return }
    var client = Checkup.RefusedClient(name: CertificateRole.holder(in: commonName), reason: reason)
    client.beginsMilliseconds = (until ?? certificate.notBefore) * 1_000
    client.endsMilliseconds = certificate.notAfter * 1_000
    let now = monotonicMilliseconds()
    state.withLock { [client] state in
      if state.refused.count >= Self.maxNames { state.refused = [:] }
      state.refused[client.name] = (client, now)
    }
  }

  package func certificate(of commonName: String) -> Checkup.Certificate? {
    guard let der = state.withLock({ $0.accepted[commonName] }), let shown = try? Certificate(der: der) else {
      return nil
    }
    var certificate = Checkup.Certificate(file: "the certificate", use: "as shown when its session began")
    certificate.beginsMilliseconds = shown.notBefore * 1_000
    certificate.endsMilliseconds = shown.notAfter * 1_000
    return certificate
  }

  package var refusedClients: [Checkup.RefusedClient] {
    let oldest = monotonicMilliseconds() - Self.refusalMemoryMilliseconds
    let recent = state.withLock { $0.refused.values.filter { $0.atMilliseconds > oldest }.map(\.client) }
    return recent.filter { $0.reason != .early || $0.beginsMilliseconds > wallMilliseconds() }
  }
}
