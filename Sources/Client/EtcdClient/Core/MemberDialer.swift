import Logging
import NIOCore
import Wire

/// Opens connections for a caller that chooses the member itself, with the certificates and the user of a client.
package struct MemberDialer: Sendable {
  /// One attempt, and the connection that comes of it. It lives on its event loop.
  private final class Attempt {
    var changed: ((MemberConnectionChange) -> Void)?

    func end(_ reason: String) { changed.take()?(.closed(reason)) }
  }

  private let configuration: EtcdClientConfiguration
  private let tls: ClientTLSFiles
  private let logger: Logger

  /// `revocations` returns the lists of the members' certificates that are not trusted.
  package init(
    _ configuration: EtcdClientConfiguration, logger: Logger, revocations: @escaping @Sendable () -> [UInt8]?
  ) {
    self.configuration = configuration
    self.logger = logger
    tls = ClientTLSFiles(configuration: configuration.tls, logger: logger, revocations: revocations)
  }

  /// Must be called on `eventLoop`. `url` is the description of an `EtcdEndpoint`.
  package func dial(
    _ url: String, on eventLoop: any EventLoop, changed: @escaping (MemberConnectionChange) -> Void
  ) -> GRPCClientConnection {
    guard let endpoint = try? EtcdEndpoint(url) else { preconditionFailure("\(url) is not an endpoint") }
    let attempt = Attempt()
    attempt.changed = changed
    let dial = Dial(endpoint, configuration, eventLoop: eventLoop, logger: logger) {
      dial, change in
      switch change {
      case .ready: authenticate(dial.connection, on: eventLoop, attempt)
      case .draining(let reason), .closed(let reason): attempt.end(reason)
      }
    }
    dial.begin(tls)
    return dial.connection
  }

  private func authenticate(_ connection: GRPCClientConnection, on eventLoop: any EventLoop, _ attempt: Attempt) {
    guard let credentials = configuration.credentials else {
      attempt.changed?(.ready(metadata: []))
      return
    }
    TokenRequest(credentials, on: connection, timeout: configuration.dialTimeout, eventLoop: eventLoop) { outcome in
      switch outcome {
      case .token(let token): attempt.changed?(.ready(metadata: [("token", token)]))
      case .notNeeded: attempt.changed?(.ready(metadata: []))
      case .refused(let error): attempt.changed.take()?(.refused(error.description))
      case .again(let reason): attempt.end(reason)
      }
    }.begin()
  }
}
