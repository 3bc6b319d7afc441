import PKI
import Wire

/// Refuses the requests to the sidecar's API that the role of a client's certificate does not allow. Every role may read.
package enum RoleGate {
  /// What a runner may do below `/v1/caches/CACHE/`, by method.
  private static let reports: [String: Set<Substring>] = [
    "POST": ["hit", "hits", "log", "entries"], "PUT": ["entries"], "DELETE": ["entries"],
  ]

  package static func guarding(_ router: HTTPRouter) -> HTTPRouter {
    router.wrapped { request, responder, handler in
      guard let role = request.role, !allows(role, request) else { return handler(request, responder) }
      responder.respond(.problem(403, role.refusal(to: "\(request.method) \(request.path)")))
    }
  }

  private static func allows(_ role: CertificateRole, _ request: HTTPRequest) -> Bool {
    if ["GET", "HEAD"].contains(request.method) || request.path == "/v1/ack" { return true }
    switch role {
    case .engine:
      return [EngineAPI.pipelines, EngineAPI.all + "/", ServicesAPI.all + "/"].contains(where: request.path.hasPrefix)
    case .runner:
      guard request.path.hasPrefix(EntriesAPI.root) else { return request.path == "/v1/folder" }
      return reports[request.method]?.contains(EntriesAPI.Target(request.path).resource) == true
    }
  }
}

extension HTTPRequest {
  var role: CertificateRole? { CertificateRole(commonName: peerCommonName) }
}
