import Logging
import NIOCore
import NIOPosix
import NIOSSL

/// TLS settings of a dialled connection: the client's certificate, if it has one, and the check of the server's.
package final class TLSDialSettings: Sendable {
  private let certificates: [NIOSSLCertificateSource]
  private let key: NIOSSLPrivateKeySource?
  let serverName: String
  let check: TrustCheck
  let guests = VerifiedConnections()

  /// - Parameters:
  ///   - identity: the certificate shown to the server; nil for none.
  ///   - serverName: a name or an address, sent to the server (RFC 6066) and passed to `check`.
  package init(
    identity: (certificateChain: PEMSource, privateKey: PEMSource)?, serverName: String, check: @escaping TrustCheck
  ) throws(WireError) {
    if let identity {
      (certificates, key) = try TLSSettings.readPair(identity.certificateChain, identity.privateKey)
    } else {
      (certificates, key) = ([], nil)
    }
    self.serverName = serverName
    self.check = check
  }

  /// Adds TLS to a dialled connection, on its event loop. See `TLSGate.dial` for `finished`.
  func secure(
    _ channel: any Channel, for applicationProtocol: String, timeout: TimeAmount, threadPool: NIOThreadPool,
    logger: Logger, finished: @escaping (Result<any Channel, TLSFailure>) -> Void
  ) throws {
    try TLSGate.dial(
      on: channel, context: context(applicationProtocol), guests: guests, host: serverName, check: check,
      timeout: timeout, threadPool: threadPool, logger: logger, finished: finished)
  }

  private func context(_ applicationProtocol: String) throws(WireError) -> NIOSSLContext {
    var configuration = TLSSettings.dialling(certificates, key)
    configuration.applicationProtocols = [applicationProtocol]
    do {
      return try NIOSSLContext(configuration: configuration)
    } catch {
      throw .tls(FailureText.of(error))
    }
  }
}

/// Opens connections for `GRPCClientConnection`.
package struct GRPCDialer: Sendable {
  package enum Target: Hashable, Sendable {
    case tcp(host: String, port: Int)
    case unix(path: String)
  }

  private static let waterMark = ChannelOptions.Types.WriteBufferWaterMark(low: 64 * 1024, high: 256 * 1024)

  /// Applies to the TCP connection and, separately, to the TLS handshake.
  package var timeout: TimeAmount
  package var threadPool: NIOThreadPool
  package var logger: Logger

  package init(timeout: TimeAmount, threadPool: NIOThreadPool = .singleton, logger: Logger) {
    self.timeout = timeout
    self.threadPool = threadPool
    self.logger = logger
  }

  /// Dials on `eventLoop`, which must be the current one, and installs `connection` on the new channel. If dialling
  /// fails, `connection` reports `closed`.
  package func dial(
    _ target: Target, _ tls: TLSDialSettings?, for connection: GRPCClientConnection, on eventLoop: any EventLoop
  ) {
    let bootstrap = ClientBootstrap(group: eventLoop)
      .connectTimeout(timeout)
      .channelOption(.writeBufferWaterMark, value: Self.waterMark)
    let connected: EventLoopFuture<any Channel>
    switch target {
    case .tcp(let host, let port):
      connected =
        bootstrap
        .channelOption(.tcpOption(.tcp_nodelay), value: 1)
        .channelOption(.socketOption(.so_keepalive), value: 1)
        .connect(afterLookingUp: host, port: port, on: eventLoop)
    case .unix(let path):
      guard let address = try? SocketAddress.unixSocket(path: path) else {
        return connection.close("the path of a Unix socket has at most \(UnixSocketFile.maxPathBytes) bytes: \(path)")
      }
      connected = bootstrap.connect(to: address)
    }
    connected.assumeIsolated().whenComplete { result in
      switch result {
      case .failure(let error): connection.close(FailureText.of(error, at: target))
      case .success(let channel): secure(channel, tls, connection)
      }
    }
  }

  private func secure(_ channel: any Channel, _ tls: TLSDialSettings?, _ connection: GRPCClientConnection) {
    guard let tls else { return put(connection, on: channel) }
    do {
      try tls.secure(channel, for: "h2", timeout: timeout, threadPool: threadPool, logger: logger) { result in
        switch result {
        case .success(let channel): put(connection, on: channel)
        case .failure(let failure): connection.close("TLS handshake failed: \(failure)")
        }
      }
    } catch {
      channel.close(promise: nil)
      connection.close(FailureText.of(error))
    }
  }

  private func put(_ connection: GRPCClientConnection, on channel: any Channel) {
    guard channel.isActive, !connection.isClosed else {
      channel.close(promise: nil)
      return connection.close("the server has closed the connection")
    }
    do {
      try channel.pipeline.syncOperations.addHandler(connection)
    } catch {
      channel.close(promise: nil)
      connection.close(FailureText.of(error))
    }
  }
}
