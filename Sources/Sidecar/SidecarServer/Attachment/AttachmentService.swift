import AttachedSidecars
import AttachmentCore
import CacheSidecar
import InsightCore
import Logging
import NIOCore
import PKI
import Primitives
import Synchronization
import Wire

/// Serves attached sidecars on a member's client port. The port listens before the member's own sidecar has started.
package final class AttachmentService: Sendable {
  /// Returns a check that says why the caller may not, or no longer, attach.
  package typealias Admission = @Sendable (any GRPCCall) -> @Sendable () -> GRPCStatus?

  /// What the member knows of its cluster and of its client port. None of it may wait.
  package struct Member: Sendable {
    package var hasLeader: @Sendable () -> Bool
    package var clientURLs: @Sendable () -> [String] = { [] }
    /// The revocation lists of the port; empty without any.
    package var revocations: @Sendable () -> [UInt8] = { [] }
    /// The certificate that the last client with this common name has shown.
    package var certificate: @Sendable (_ commonName: String) -> Checkup.Certificate? = { _ in nil }
    package var refusedClients: @Sendable () -> [Checkup.RefusedClient] = { [] }

    package init(hasLeader: @escaping @Sendable () -> Bool) { self.hasLeader = hasLeader }
  }

  struct Served: Sendable {
    var sidecar: Sidecar
    var router: HTTPRouter
  }

  /// What a ticket stands for.
  struct Session: Sendable {
    var sidecar: String
    /// The name in the sidecar's certificate.
    var commonName: String?
    var isTemporary = false
  }

  private static let ticketWords = 2

  package let attachments = Attachments()
  let prefix: Bytes
  package let member: Member
  let logger: Logger
  private let admission: Admission
  private let served = Mutex<Served?>(nil)
  private let sessions = Mutex<[String: Session]>([:])

  package init(prefix: Bytes, logger: Logger, member: Member, admission: @escaping Admission) {
    self.prefix = prefix
    self.logger = logger
    self.member = member
    self.admission = admission
  }

  /// `router` is the sidecar's API, without checks of access.
  package func serve(_ sidecar: Sidecar, _ router: HTTPRouter) {
    var router = router
    FolderAPI(sidecar).addRoute(to: &router)
    let guarded = RoleGate.guarding(router)
    served.withLock { $0 = Served(sidecar: sidecar, router: guarded) }
  }

  /// Sessions end at their next beat.
  package func stop() { served.withLock { $0 = nil } }

  var current: Served? { served.withLock { $0 } }

  package func register(into registry: inout GRPCRegistry) {
    registry.register(AttachmentProtocol.session) { [self] in SessionCall($0, self, refusal: admission($0)) }
    registry.register(AttachmentProtocol.request) { [self] call in
      withSession(of: call) { RequestCall(call, $0, router: $1.router) }
    }
    registry.register(AttachmentProtocol.lines) { [self] call in
      withSession(of: call) { LinesCall(call, $0, hub: $1.sidecar.hub) }
    }
  }

  func open(_ session: Session) -> String {
    let ticket = (0..<Self.ticketWords).map { _ in String(UInt64.random(in: 0 ... .max), radix: 16) }.joined()
    sessions.withLock { $0[ticket] = session }
    return ticket
  }

  func close(ticket: String) { sessions.withLock { $0[ticket] = nil } }

  private func withSession(of call: any GRPCCall, _ make: (Session, Served) -> any GRPCHandler) -> any GRPCHandler {
    let ticket = call.metadata(AttachmentProtocol.ticketKey) ?? ""
    guard let session = sessions.withLock({ $0[ticket] }), session.commonName == call.peerCommonName, let current else {
      return GRPCRefusal(call, GRPCStatus(.unavailable, "the session has ended"))
    }
    return make(session, current)
  }
}
