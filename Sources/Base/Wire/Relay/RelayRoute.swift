import CNghttp2
import NIOCore

/// The way of one client connection to the server. Its calls share a connection of their own, on the same event loop,
/// so that clients do not share windows or limits. It is dialled for the first call, and again for the first one after
/// a loss.
final class RelayRoute {
  private let relay: GRPCRelay
  private let eventLoop: any EventLoop
  private var line: RelayLine?

  var authority: String { relay.authority }
  var scheme: String { relay.scheme }

  init(_ relay: GRPCRelay, on eventLoop: any EventLoop) {
    self.relay = relay
    self.eventLoop = eventLoop
  }

  func listener(_ path: String, _ headers: RelayedHeaders) -> (any RelayListener)? { relay.listen(path, headers) }

  /// The connection for the next call.
  func nextLine() -> RelayLine {
    if let line, line.takesCalls { return line }
    let line = RelayLine(relay, on: eventLoop)
    self.line = line
    line.dial()
    return line
  }

  /// The client's connection is closed.
  func end() {
    line?.connection.drain("the client has left")
    line = nil
  }
}

/// A connection to the server, and the calls that wait until it is established.
final class RelayLine {
  private let relay: GRPCRelay
  private let eventLoop: any EventLoop
  private var waiting: [(stream: RelayUpstream, headers: OutgoingHeaders)] = []
  private var timer: Scheduled<Void>?
  /// Why the connection is closed.
  private var failure: String?

  /// The connection and this object refer to each other until the connection is closed.
  private(set) lazy var connection = GRPCClientConnection(
    limits: RelayLimits.ofConnections, scheme: relay.scheme, authority: relay.authority
  ) { [self] change in
    switch change {
    case .ready: beginWaiting()
    case .draining: break
    case .closed(let reason): failWaiting(reason)
    }
  }

  init(_ relay: GRPCRelay, on eventLoop: any EventLoop) {
    self.relay = relay
    self.eventLoop = eventLoop
  }

  var takesCalls: Bool { !connection.isDraining && !connection.isClosed }

  func dial() {
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: relay.dialer.timeout) {
      self.connection.close("it took too long to connect")
    }
    relay.dialer.dial(relay.target, relay.tls?(), for: connection, on: eventLoop)
  }

  func begin(_ stream: RelayUpstream, _ headers: OutgoingHeaders) {
    if let failure { return stream.close(NGHTTP2_NO_ERROR.rawValue, reason: failure) }
    guard connection.isReady else { return waiting.append((stream, headers)) }
    var headers = headers
    connection.begin(stream, &headers)
  }

  private func beginWaiting() {
    timer?.cancel()
    let ready = waiting
    waiting = []
    for (stream, headers) in ready where !stream.isCancelled { begin(stream, headers) }
  }

  private func failWaiting(_ reason: String) {
    timer?.cancel()
    failure = reason
    let failed = waiting
    waiting = []
    for (stream, _) in failed { stream.close(NGHTTP2_NO_ERROR.rawValue, reason: reason) }
  }
}
