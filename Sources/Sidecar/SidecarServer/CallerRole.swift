import CacheSidecar
import PKI
import Wire

/// The role of a caller's certificate, with the name that it was issued to.
package struct CallerRole: Hashable, Sendable {
  /// A sidecar names the role of its own client in these headers when it passes a request on. Anybody may send them,
  /// because they only take rights away.
  private static let roleHeader = "leasehold-role"
  package static let workerHeader = "leasehold-worker"

  let kind: CertificateRole
  /// Only that of a worker is passed on.
  let name: String

  /// Nil for a name without a role.
  init?(commonName: String?) {
    guard let commonName, let kind = CertificateRole(commonName: commonName) else { return nil }
    self.kind = kind
    name = CertificateRole.holder(in: commonName)
  }

  /// The role of the certificate, or else the one that `header` finds.
  init?(commonName: String?, header: (String) -> String?) {
    let passedKind = header(Self.roleHeader).flatMap(CertificateRole.init(rawValue:))
    let passedName = header(Self.workerHeader).map(CertificateRole.worker.commonName) ?? passedKind?.commonName(of: "")
    guard let role = Self(commonName: commonName) ?? Self(commonName: passedName) else { return nil }
    self = role
  }

  /// A worker travels as a runner, with its name in a second header.
  var headers: [(name: String, value: String)] {
    guard kind == .worker else { return [(Self.roleHeader, kind.rawValue)] }
    return [(Self.roleHeader, CertificateRole.runner.rawValue), (Self.workerHeader, name)]
  }

  /// The `NameHolder` of this caller's subscribers. Workers are kept apart, and the holders of another role are not.
  var nameHolder: String { kind == .worker ? "\(kind.rawValue):\(name)" : kind.rawValue }

  /// Whether this ID of a service's instance is the caller's own.
  func isOwn(instance id: String) -> Bool { id == name || id.utf8.starts(with: "\(name)@".utf8) }

  func refusal(to what: String) -> String { kind.refusal(to: what) }
}

extension EvictionRight {
  init(of role: CallerRole?) {
    switch role?.kind {
    case nil: self = .all
    case .runner: self = .unpinned
    case .worker, .engine: self = .nothing
    }
  }
}

extension HTTPRequest {
  package var role: CallerRole? { CallerRole(commonName: peerCommonName, header: header) }
}
