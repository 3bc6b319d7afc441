import Glibc
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// Listens on TCP ports and Unix sockets and installs the handlers of each connection. Uses the event loops of the
/// given group, which keeps running after the server has stopped. Open listeners keep the server alive.
package final class WireServer: Sendable {
  /// One open listener.
  package struct Listener: Sendable {
    fileprivate let channel: any Channel
    /// The path of a Unix socket; nil for TCP.
    package let path: String?

    /// The actual TCP port, even if port 0 was requested.
    package var port: Int? { channel.localAddress?.port }
    package var address: SocketAddress? { channel.localAddress }
  }

  private struct State {
    var isStopping = false
    var listeners: [Listener] = []
    var sockets: [KeptSocket] = []
    var connections: [ObjectIdentifier: any Channel] = [:]
    /// Set while connections are refused because the limit is reached, so that this is logged once.
    var isFull = false
  }

  private let group: any EventLoopGroup
  private let threadPool: NIOThreadPool
  private let logger: Logger
  private let state = Mutex(State())

  /// - Parameter threadPool: runs the checks of clients' certificates.
  package init(group: any EventLoopGroup, threadPool: NIOThreadPool = .singleton, logger: Logger) {
    self.group = group
    self.threadPool = threadPool
    self.logger = logger
  }

  /// Connections that are open now.
  package var connectionCount: Int { state.withLock { $0.connections.count } }

  /// Listens on a host name or an address ("127.0.0.1", "::", "localhost") and a port; 0 selects a free one.
  @discardableResult
  package func listen(
    host: String, port: Int, services: WireServices, tls: TLSSettings? = nil
  ) async throws -> Listener {
    try await listen(
      host: host, port: port, limits: services.limits, tls: tls, answerWithoutTLS: services.answerWithoutTLS
    ) { channel, negotiated, peer in
      switch negotiated {
      case "h2":
        try WirePipeline.installHTTP2(on: channel, services: services, peerCommonName: peer?.commonName)
      case "http/1.1":
        try WirePipeline.installHTTP1(on: channel, services: services, peerCommonName: peer?.commonName)
      default:
        try WirePipeline.installHTTP(on: channel, services: services, peerCommonName: peer?.commonName)
      }
    }
  }

  /// Listens and passes every accepted connection to `initialize`, on its event loop: with TLS after the handshake,
  /// without TLS before the first read.
  /// - Parameter initialize: `negotiated` and `peer` are the results of the TLS handshake, and nil without TLS.
  @discardableResult
  package func listen(
    host: String, port: Int, limits: WireLimits, tls: TLSSettings?, answerWithoutTLS: String? = nil,
    initialize:
      @escaping @Sendable (_ channel: any Channel, _ negotiated: String?, _ peer: PeerIdentity?) throws -> Void
  ) async throws -> Listener {
    let name = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    let (threadPool, logger) = (threadPool, logger)
    // With half-closure, NIOSSL would report a half-closed connection as truncated.
    let bootstrap = bootstrap(limits, allowsHalfClosure: tls == nil) { channel in
      guard let tls else { return try initialize(channel, nil, nil) }
      if let answerWithoutTLS { try channel.pipeline.syncOperations.addHandler(PlainHTTPNotice(answerWithoutTLS)) }
      try TLSGate.install(
        on: channel, settings: tls, timeout: limits.handshakeTimeout, threadPool: threadPool, logger: logger,
        ready: initialize)
    }
    .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
    .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
    .childChannelOption(.socketOption(.so_keepalive), value: 1)
    .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: .init(limits.socketSilence.wholeSeconds))
    .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: .init(limits.socketSilence.wholeSeconds))
    .childChannelOption(
      .tcpOption(NIOBSDSocket.Option(rawValue: TCP_NOTSENT_LOWAT)), value: .init(limits.socketUnsentBytes)
    )
    do {
      return try adopt(try await bootstrap.bind(host: host, port: port).get(), path: nil)
    } catch {
      throw Self.listenError(error, name)
    }
  }

  /// Serves HTTP on a Unix socket, and the line protocol installed by `lines` if the first bytes are not HTTP.
  package func listenUnix(
    path: String, mode: UInt16 = 0o660, services: WireServices,
    lines: (@Sendable (any Channel) throws -> Void)? = nil
  ) async throws {
    try await listenUnix(path: path, mode: mode, limits: services.limits) { channel in
      if let lines {
        try WirePipeline.installHTTPOrLines(on: channel, services: services, lines: lines)
      } else {
        try WirePipeline.installHTTP(on: channel, services: services)
      }
    }
  }

  /// Listens on a Unix socket and passes every accepted connection to `initialize`, on its event loop, before the first
  /// read. A stale socket file is replaced; a socket that another process listens on is an error. When a peer closes
  /// its sending side, `ChannelEvent.inputClosed` is fired.
  ///
  /// If the disk is full, the socket appears when there is room: this process may be the one that has to make it. A socket
  /// that is removed appears again.
  package func listenUnix(
    path: String, mode: UInt16 = 0o660, limits: WireLimits = WireLimits(),
    initialize: @escaping @Sendable (any Channel) throws -> Void
  ) async throws {
    var isMade: Bool = true
    do { try await openUnix(path, mode, limits, initialize, isAtStart: true) } catch WireError.noRoom {
      logger.warning("\(WireError.noRoom(path)); the socket is made as soon as there is room")
      isMade = false
    }
    let socket: KeptSocket = KeptSocket(path, isMade: isMade, logger: logger) {
      try await self.openUnix(path, mode, limits, initialize, isAtStart: false)
    }
    let isStopping: Bool = state.withLock { state in
      if !state.isStopping { state.sockets.append(socket) }
      return state.isStopping
    }
    if isStopping { await socket.remove() }
  }

  private func openUnix(
    _ path: String, _ mode: UInt16, _ limits: WireLimits,
    _ initialize: @escaping @Sendable (any Channel) throws -> Void, isAtStart: Bool
  ) async throws {
    try UnixSocketFile.checkFree(path)
    let temporary = UnixSocketFile.temporaryPath(beside: path)
    let reachable = try UnixSocketFile.ReachablePath(temporary)
    defer { reachable.close() }
    let bootstrap = bootstrap(limits, allowsHalfClosure: true, initialize)
    let channel: any Channel
    do {
      channel = try await bootstrap.bind(to: .unixSocket(path: reachable.path)).get()
    } catch {
      let failure = Self.listenError(error, path)
      // A stale socket has an inode for the next try.
      if failure == .noRoom(path) { UnixSocketFile.remove(path) }
      throw failure
    }
    do {
      if isAtStart {
        try UnixSocketFile.publish(temporary, as: path, mode: mode)
      } else {
        try UnixSocketFile.publishUnlessTaken(temporary, as: path, mode: mode)
      }
      closeListeners(at: path)
      _ = try adopt(channel, path: path)
    } catch {
      try? await channel.close().get()
      throw error
    }
  }

  private func bootstrap(
    _ limits: WireLimits, allowsHalfClosure: Bool, _ initialize: @escaping @Sendable (any Channel) throws -> Void
  ) -> ServerBootstrap {
    ServerBootstrap(group: group)
      .serverChannelOption(.backlog, value: 1_024)
      .serverChannelInitializer { [logger] channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(AcceptPause(logger: logger))
        }
      }
      .childChannelOption(
        .writeBufferWaterMark,
        value: .init(low: limits.socketLowWaterBytes, high: limits.socketHighWaterBytes)
      )
      .childChannelOption(.allowRemoteHalfClosure, value: allowsHalfClosure)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          try self.track(channel, limit: limits.maxConnections)
          if allowsHalfClosure { try channel.pipeline.syncOperations.addHandler(ReadCompleter()) }
          try initialize(channel)
        }
      }
  }

  /// The connections that they have accepted stay open.
  private func closeListeners(at path: String) {
    let former: [Listener] = state.withLock { state in
      defer { state.listeners.removeAll { $0.path == path } }
      return state.listeners.filter { $0.path == path }
    }
    for listener in former { listener.channel.close(promise: nil) }
  }

  private func adopt(_ channel: any Channel, path: String?) throws(WireError) -> Listener {
    let listener = Listener(channel: channel, path: path)
    let isStopping = state.withLock { state in
      if !state.isStopping { state.listeners.append(listener) }
      return state.isStopping
    }
    guard !isStopping else {
      channel.close(promise: nil)
      throw .stopped
    }
    return listener
  }

  /// Remembers a connection until it closes.
  private func track(_ channel: any Channel, limit: Int) throws(WireError) {
    let key = ObjectIdentifier(channel)
    let (refusal, isFirst) = state.withLock { state -> (WireError?, Bool) in
      guard !state.isStopping else { return (.stopped, false) }
      guard state.connections.count < limit else {
        defer { state.isFull = true }
        return (.tooManyConnections(limit), !state.isFull)
      }
      state.connections[key] = channel
      return (nil, false)
    }
    if let refusal {
      if isFirst { logger.warning("\(refusal): new ones are closed until others end") }
      throw refusal
    }
    channel.closeFuture.whenComplete { [weak self] _ in
      self?.state.withLock { state in
        state.connections.removeValue(forKey: key)
        // Waits until 10 % of the connections are free; otherwise every connection that replaces another would be
        // logged.
        if state.connections.count < limit - limit / 10 { state.isFull = false }
      }
    }
  }

  /// Stops listening, lets open requests finish for `grace` (HTTP/2 peers get a GOAWAY), and closes the remaining
  /// connections.
  package func stop(grace: TimeAmount) async {
    let sockets: [KeptSocket] = state.withLock { state in
      defer { state.sockets = [] }
      return state.sockets
    }
    for socket in sockets { await socket.remove() }
    let (listeners, connections) = state.withLock { state in
      state.isStopping = true
      defer { state.listeners = [] }
      return (state.listeners, Array(state.connections.values))
    }
    for listener in listeners {
      // Fails only if it is closed already.
      _ = try? await listener.channel.close().get()
    }
    guard !connections.isEmpty else { return }
    for connection in connections {
      connection.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
    }
    let force = group.any().scheduleTask(in: grace) {
      for connection in connections { connection.close(promise: nil) }
    }
    for connection in connections { _ = try? await connection.closeFuture.get() }
    force.cancel()
  }

  /// Throws the error that `listen` would throw for this address, without listening.
  package static func checkFree(host: String, port: Int) throws(WireError) {
    guard port != 0 else { return }
    let name = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    do {
      let address = try SocketAddress.makeAddressResolvingHost(host, port: port)
      try address.withSockAddr { pointer, size in
        let descriptor = socket(Int32(pointer.pointee.sa_family), Int32(SOCK_STREAM.rawValue), 0)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        defer { close(descriptor) }
        // The listener sets this option, too: closed connections of an earlier process must not count.
        var reuses: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &reuses, socklen_t(MemoryLayout<Int32>.size))
        guard bind(descriptor, pointer, socklen_t(size)) == 0 else { throw IOError(errnoCode: errno, reason: "bind") }
      }
    } catch {
      throw listenError(error, name)
    }
  }

  /// The same check for a Unix socket.
  package static func checkFree(path: String) throws(WireError) { try UnixSocketFile.checkFree(path) }

  private static func listenError(_ error: any Error, _ address: String) -> WireError {
    switch error {
    case let error as WireError: error
    case let error as IOError where error.errnoCode == EADDRINUSE: .addressInUse(address)
    case let error as IOError: UnixSocketFile.failure(error.errnoCode, at: address)
    case is SocketAddressError: .cannotListen(address, reason: "no such host or address")
    default: .cannotListen(address, reason: "\(error)")
    }
  }
}

extension TimeAmount {
  /// At least 1, because the kernel does not accept 0.
  fileprivate var wholeSeconds: Int { max(1, Int(nanoseconds / 1_000_000_000)) }
}
