import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// An HTTP/1.1 client for one server. Connections stay open for the next requests. Their number is limited, and further
/// requests wait for their turn.
package final class WebClient: Sendable {
  package enum Server: Hashable, Sendable {
    case tcp(host: String, port: Int)
    case unix(path: String)
  }

  package struct Limits: Sendable {
    package var connectTimeout: TimeAmount = .seconds(10)
    /// From the request to the end of the answer. The TLS handshake of a new connection may take as long.
    package var answerTimeout: TimeAmount = .seconds(60)
    package var maxAnswerBytes = 64 << 20
    package var maxConnections = 8
    /// How long a connection stays open without a request. Servers wait longer, so they rarely close one that is about
    /// to be used.
    package var idleTimeout: TimeAmount = .seconds(10)

    package init() {}
  }

  /// Methods that have the same effect when they are sent twice (RFC 9110).
  private static let idempotentMethods: Set<String> = ["GET", "HEAD", "OPTIONS", "PUT", "DELETE", "TRACE"]

  package let server: Server
  private let tls: ClientTLSFiles?
  private let proxy: WebProxy?
  private let limits: Limits
  private let turns: WebTurns
  private let idle = Mutex<[WebConnection]>([])

  package init(_ server: Server, tls: ClientTLSFiles? = nil, proxy: WebProxy? = nil, limits: Limits = Limits()) {
    self.proxy = proxy
    self.server = server
    self.tls = tls
    self.limits = limits
    turns = WebTurns(count: limits.maxConnections)
  }

  deinit {
    for connection in idle.withLock({ $0 }) { connection.close() }
  }

  /// The value of the `host` header, unless a request brings its own.
  package var host: String {
    switch server {
    case .unix: return "localhost"
    case .tcp(let host, let port):
      let name = host.contains(":") ? "[\(host)]" : host
      return port == (tls == nil ? 80 : 443) ? name : "\(name):\(port)"
    }
  }

  /// Sends a request and waits for the whole answer, whatever its status. `target` is the percent-encoded path with the
  /// query.
  ///
  /// A server may close an unused connection at any time. A request that meets this is sent again over a new connection
  /// if it is idempotent: by its method, or because `isIdempotent` says so. `onConnection` is called just before each try.
  package func send(
    _ method: String, _ target: String, headers: [(name: String, value: String)] = [],
    body: ByteBuffer = ByteBuffer(), isIdempotent: Bool? = nil, onConnection: (@Sendable () async -> Void)? = nil
  ) async throws(WebFailure) -> WebAnswer {
    guard await turns.take() else { throw .cancelled }
    defer { turns.giveBack() }
    let request = request(method, target, headers, body)
    if let connection = takeIdle() {
      await onConnection?()
      let outcome = await connection.send(request)
      guard case .failed(.interrupted, hasBegun: false) = outcome, !Task.isCancelled,
        isIdempotent ?? Self.idempotentMethods.contains(method)
      else { return try finish(outcome, on: connection).get() }
    }
    let connection = try await connect()
    await onConnection?()
    return try finish(await connection.send(request), on: connection).get()
  }

  /// Sends a request over a connection that is open and idle, and only once. Returns false, and sends nothing, if there is no
  /// such connection. Unlike `send`, it needs no task, which costs a sixth of a small exchange on a Unix socket.
  package func sendAtOnce(
    _ method: String, _ target: String, headers: [(name: String, value: String)], body: ByteBuffer,
    then take: @escaping @Sendable (Result<WebAnswer, WebFailure>) -> Void
  ) -> Bool {
    guard turns.takeIfFree() else { return false }
    guard let connection = takeIdle() else {
      turns.giveBack()
      return false
    }
    connection.start(request(method, target, headers, body)) { outcome in
      let result: Result<WebAnswer, WebFailure> = self.finish(outcome, on: connection)
      self.turns.giveBack()
      take(result)
    }
    return true
  }

  /// Sends `GET` over a connection of its own, and passes each part of the answer to `take`, until that returns false. The
  /// server has to wait while `take` works. The limits of an answer apply to each part.
  package func download(
    _ target: String, headers: [(name: String, value: String)] = [], take: @Sendable (WebAnswer) async -> Bool
  ) async throws(WebFailure) {
    let connection = try await connect()
    defer { connection.close() }
    let (parts, arrivals) = AsyncStream.makeStream(of: Result<WebAnswer, WebFailure>.self)
    var request = request("GET", target, headers, ByteBuffer())
    request.onPart = { arrivals.yield(.success($0)) }
    connection.start(request) { outcome in
      switch outcome {
      case .answered(let rest, _): arrivals.yield(.success(rest))
      case .failed(let failure, _): arrivals.yield(.failure(failure))
      }
      arrivals.finish()
    }
    for await part in parts {
      guard await take(try part.get()) else { return }
      connection.channel.eventLoop.execute { connection.exchange.value.readOn() }
    }
    if Task.isCancelled { throw .cancelled }
  }

  private func request(
    _ method: String, _ target: String, _ headers: [(name: String, value: String)], _ body: ByteBuffer
  ) -> WebRequest {
    var head = HTTPRequestHead(version: .http1_1, method: HTTPMethod(rawValue: method), uri: target)
    for (name, value) in headers { head.headers.add(name: name, value: value) }
    if !head.headers.contains(name: "host") { head.headers.add(name: "host", value: host) }
    if let proxy, tls == nil {
      head.uri = "http://\(host)\(target)"
      if let proof = proxy.authorization { head.headers.add(name: "proxy-authorization", value: proof) }
    }
    if body.readableBytes > 0 || method == "POST" || method == "PUT" {
      head.headers.replaceOrAdd(name: "content-length", value: String(body.readableBytes))
    }
    return WebRequest(
      head: head, body: body, answerTimeout: limits.answerTimeout, maxAnswerBytes: limits.maxAnswerBytes)
  }

  private func finish(_ outcome: WebOutcome, on connection: WebConnection) -> Result<WebAnswer, WebFailure> {
    switch outcome {
    case .answered(let answer, let isReusable):
      if isReusable { idle.withLock { $0.append(connection) } }
      return .success(answer)
    case .failed(let failure, _): return .failure(Task.isCancelled ? .cancelled : failure)
    }
  }

  /// The connection that was used last. Those that have been closed in the meantime are dropped.
  private func takeIdle() -> WebConnection? {
    idle.withLock { idle in
      while let connection = idle.popLast() {
        if connection.isOpen { return connection }
      }
      return nil
    }
  }

  private func connect() async throws(WebFailure) -> WebConnection {
    let eventLoop = MultiThreadedEventLoopGroup.singleton.any()
    let channel: any Channel
    do { channel = try await eventLoop.flatSubmit { self.open(on: eventLoop) }.get() } catch {
      let through = proxy.map { "the proxy \($0.host):\($0.port): " } ?? ""
      throw .unreachable(through + FailureText.of(error), errorNumber: (error as? IOError)?.errnoCode)
    }
    do {
      let settings = try await tlsSettings()
      return try await eventLoop.flatSubmit { self.begin(on: channel, settings) }.get()
    } catch {
      channel.close(promise: nil)
      let reason = FailureText.of(error)
      throw .interrupted(error is TLSFailure ? "the TLS handshake failed (\(reason))" : reason)
    }
  }

  /// Opens a connection to the server, or to its proxy.
  private func open(on eventLoop: any EventLoop) -> EventLoopFuture<any Channel> {
    let bootstrap = ClientBootstrap(group: eventLoop).connectTimeout(limits.connectTimeout)
    switch server {
    case .unix(let path):
      do { return bootstrap.connect(to: try .unixSocket(path: path)) } catch {
        return eventLoop.makeFailedFuture(error)
      }
    case .tcp(let host, let port):
      let connected = bootstrap.connect(afterLookingUp: proxy?.host ?? host, port: proxy?.port ?? port, on: eventLoop)
      guard let proxy, tls != nil else { return connected }
      let authority = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
      return connected.flatMap { [timeout = limits.connectTimeout] channel in
        let tunnel = ProxyTunnel(to: authority, by: proxy, timeout: timeout).open(on: channel)
        tunnel.whenFailure { _ in channel.close(promise: nil) }
        return tunnel.map { channel }
      }
    }
  }

  private func tlsSettings() async throws -> TLSDialSettings? {
    guard let tls, case .tcp(let host, _) = server else { return nil }
    return try await NIOThreadPool.singleton.runIfActive { try tls.settings(for: host) }
  }

  /// Must be called on the channel's event loop.
  private func begin(on channel: any Channel, _ settings: TLSDialSettings?) -> EventLoopFuture<WebConnection> {
    let ready = channel.eventLoop.makePromise(of: WebConnection.self)
    func speakHTTP() throws -> WebConnection {
      let exchange = WebExchange(idleTimeout: limits.idleTimeout)
      try channel.pipeline.syncOperations.addHTTPClientHandlers()
      try channel.pipeline.syncOperations.addHandler(exchange)
      return WebConnection(channel: channel, exchange: NIOLoopBound(exchange, eventLoop: channel.eventLoop))
    }
    guard let settings else {
      ready.completeWith(Result(catching: speakHTTP))
      return ready.futureResult
    }
    // The caller reports the failure.
    let silent = Logger(label: "web") { _ in SwiftLogNoOpLogHandler() }
    do {
      try settings.secure(
        channel, for: "http/1.1", timeout: limits.answerTimeout, threadPool: .singleton, logger: silent
      ) { result in
        ready.completeWith(result.mapError { $0 as any Error }.flatMap { _ in Result(catching: speakHTTP) })
      }
    } catch {
      ready.fail(error)
    }
    return ready.futureResult
  }
}

/// An open connection of a `WebClient`.
struct WebConnection: Sendable {
  let channel: any Channel
  let exchange: NIOLoopBound<WebExchange>

  var isOpen: Bool { channel.isActive }

  func close() { channel.close(promise: nil) }

  /// Calls `finish` exactly once, on the connection's event loop.
  func start(_ request: WebRequest, _ finish: @escaping @Sendable (WebOutcome) -> Void) {
    if channel.eventLoop.inEventLoop { return exchange.value.start(request, finish) }
    channel.eventLoop.execute { exchange.value.start(request, finish) }
  }

  /// Waits for the end of the exchange. Closes the connection when the task is cancelled.
  func send(_ request: WebRequest) async -> WebOutcome {
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in start(request) { continuation.resume(returning: $0) } }
    } onCancel: {
      close()
    }
  }
}
