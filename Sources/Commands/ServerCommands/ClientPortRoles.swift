import AttachmentCore
import PKI
import Wire

/// A certificate with a role may use a member's client port only to attach a sidecar.
enum ClientPortRoles {
  private static let openMethods = [AttachmentProtocol.service, "/etcdserverpb.Auth/Authenticate", "/grpc.health.v1."]
  private static let openPaths: Set = ["/health", "/version"]
  private static let what = "use etcd's API"

  static func guarding(_ registry: GRPCRegistry) -> GRPCRegistry {
    registry.refusing { call in
      guard let role = CertificateRole(commonName: call.peerCommonName) else { return nil }
      return openMethods.contains(where: call.path.hasPrefix)
        ? nil : GRPCStatus(.permissionDenied, role.refusal(to: what))
    }
  }

  static func guarding(_ router: HTTPRouter) -> HTTPRouter {
    router.wrapped { request, responder, handler in
      guard let role = CertificateRole(commonName: request.peerCommonName), !openPaths.contains(request.path) else {
        return handler(request, responder)
      }
      responder.respond(.problem(403, role.refusal(to: what)))
    }
  }
}
