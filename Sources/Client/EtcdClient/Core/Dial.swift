import Logging
import NIOCore
import NIOPosix
import Wire

/// One attempt to connect to an endpoint. It starts with reading the certificates, ends with the server's first HTTP/2
/// frame, and is limited by the dial timeout. Afterwards it reports the connection's changes.
final class Dial {
  private let endpoint: EtcdEndpoint
  private let configuration: EtcdClientConfiguration
  private let eventLoop: any EventLoop
  private let dialer: GRPCDialer
  private let timeout: TimeAmount
  private let changed: (Dial, GRPCClientConnection.Change) -> Void
  private var timer: Scheduled<Void>?

  /// The connection and this object refer to each other until the connection is closed.
  private(set) lazy var connection = makeConnection()

  init(
    _ endpoint: EtcdEndpoint, _ configuration: EtcdClientConfiguration, eventLoop: any EventLoop, logger: Logger,
    changed: @escaping (Dial, GRPCClientConnection.Change) -> Void
  ) {
    self.endpoint = endpoint
    self.configuration = configuration
    self.eventLoop = eventLoop
    self.changed = changed
    timeout = TimeAmount(configuration.dialTimeout)
    dialer = GRPCDialer(timeout: timeout, logger: logger)
  }

  private func makeConnection() -> GRPCClientConnection {
    var limits = GRPCClientLimits()
    limits.maxMessageBytes = configuration.maxResponseBytes
    limits.keepaliveInterval = TimeAmount(configuration.keepaliveInterval)
    limits.keepaliveTimeout = TimeAmount(configuration.keepaliveTimeout)
    return GRPCClientConnection(
      limits: limits, scheme: endpoint.isSecure ? "https" : "http", authority: endpoint.authority
    ) { [self] change in
      switch change {
      case .ready, .closed: timer?.cancel()
      case .draining: break
      }
      changed(self, change)
    }
  }

  func begin(_ tls: ClientTLSFiles) {
    timer = eventLoop.assumeIsolated().scheduleTask(in: timeout) {
      // The look-up goes on, and the next attempt gets its result.
      let delay = if case .tcp(let host, _) = self.endpoint.target { HostLookup.delay(of: host) } else { String?.none }
      self.connection.close(delay ?? "it took too long to connect")
    }
    switch endpoint.target {
    case .unix(let path): dialer.dial(.unix(path: path), nil, for: connection, on: eventLoop)
    case .tcp(let host, let port):
      let target = GRPCDialer.Target.tcp(host: host, port: port)
      guard endpoint.isSecure else { return dialer.dial(target, nil, for: connection, on: eventLoop) }
      let settings = NIOThreadPool.singleton.runIfActive(eventLoop: eventLoop) { try tls.settings(for: host) }
      settings.assumeIsolated().whenComplete { result in self.dialSecurely(target, result) }
    }
  }

  private func dialSecurely(_ target: GRPCDialer.Target, _ settings: Result<TLSDialSettings, any Error>) {
    switch settings {
    case .success(let settings): dialer.dial(target, settings, for: connection, on: eventLoop)
    case .failure(let error): connection.close(FailureText.of(error))
    }
  }

  func cancel() { connection.close("no longer needed") }
}
