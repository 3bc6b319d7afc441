/// Limits what a client's certificate may do. The role is a part of the common name, as in `leasehold-runner:builder`. A
/// certificate without a role has all rights.
package enum CertificateRole: String, Hashable, Sendable, CaseIterable {
  /// Reports the use of caches, evicts entries that are not pinned, and receives events.
  case runner
  /// Cancels pipelines, manages confirmations, services and locks, and receives events.
  case engine
  /// A runner that evicts nothing. It also registers itself, and asks for confirmations.
  case worker

  /// A worker's name begins like a runner's, so that releases up to 0.7 do not take it for a name without a role.
  private var start: String {
    switch self {
    case .runner: "leasehold-runner:"
    case .engine: "leasehold-engine:"
    case .worker: "leasehold-runner:worker:"
    }
  }

  /// Nil for a name without a role.
  package init?(commonName: String?) {
    let longestFirst: [Self] = [.worker, .runner, .engine]
    guard let commonName, let role = longestFirst.first(where: { commonName.utf8.starts(with: $0.start.utf8) }) else {
      return nil
    }
    self = role
  }

  package func commonName(of name: String) -> String { start + name }

  /// A common name without its role.
  package static func holder(in commonName: String) -> String {
    String(decoding: commonName.utf8.dropFirst(Self(commonName: commonName)?.start.utf8.count ?? 0), as: UTF8.self)
  }

  /// Says that the holder may not do `what`.
  package func refusal(to what: String) -> String {
    "a certificate with the role \(rawValue) may not \(what): use one without a role"
  }
}
