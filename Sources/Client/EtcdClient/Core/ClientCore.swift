import Logging
import NIOCore
import NIOPosix
import Wire

/// Waits for a usable connection: one that is established and, if the client has a user, has a token.
protocol LinkUser: AnyObject {
  func linkUp(_ connection: GRPCClientConnection, token: String?)
  /// There will be no connection: the client was closed, or its user was refused.
  func linkFailed(_ error: EtcdError)
}

/// The client's state on its event loop: one connection at a time, to one member, and the users that wait for it. The
/// steps of a user are: `whenUp` → `linkUp` → a call on the connection → the call's end → possibly `whenUp` again.
final class ClientCore {
  private enum Link {
    case idle
    /// All endpoints pause after failures. The timer ends the first pause.
    case resting(Scheduled<Void>)
    case dialling(Dial, since: NIODeadline)
    case up(GRPCClientConnection, endpoint: Int, since: NIODeadline)
    case closed
  }

  private enum Token {
    case unknown
    case asking
    case known(String)
    /// Authentication is disabled in the cluster.
    case notNeeded
  }

  let configuration: EtcdClientConfiguration
  let eventLoop: any EventLoop
  let logger: Logger
  let pauses: Pauses
  private(set) lazy var watches = ClientWatches(self)
  private(set) lazy var leases = LeaseHub(self)
  /// Why the last connection failed.
  private(set) var lastFailure: String?

  private var roster: EndpointRoster
  private let tls: ClientTLSFiles
  private var link = Link.idle
  private var token: Token
  private var waiting: [any LinkUser] = []
  private var draining: [ObjectIdentifier: GRPCClientConnection] = [:]
  private var calls: [ObjectIdentifier: ClientUnaryCall] = [:]
  private var tickets: [ObjectIdentifier: ClientUnaryCall] = [:]

  init(_ configuration: EtcdClientConfiguration, eventLoop: any EventLoop, logger: Logger) {
    self.configuration = configuration
    self.eventLoop = eventLoop
    self.logger = logger
    pauses = Pauses(configuration.retry)
    roster = EndpointRoster(
      configuration.endpoints, pauses: pauses, first: Int.random(in: configuration.endpoints.indices))
    tls = ClientTLSFiles(configuration: configuration.tls, logger: logger)
    token = configuration.credentials == nil ? .notNeeded : .unknown
  }

  var hasAlternatives: Bool { roster.hasAlternatives }
  var hasCredentials: Bool { configuration.credentials != nil }
  var isClosed: Bool { if case .closed = link { true } else { false } }

  // MARK: Unary calls

  func begin(
    _ ticket: CallTicket, _ method: UnaryMethod, _ message: ByteBuffer, deadline: NIODeadline,
    _ completion: @escaping (Result<ByteBuffer, EtcdError>) -> Void
  ) {
    guard !isClosed else { return completion(.failure(.closed)) }
    guard !ticket.isCancelled else { return completion(.failure(.cancelled)) }
    guard waiting.count < EtcdClientLimits.maxWaitingCalls else {
      return completion(.failure(.unreachable("\(waiting.count) calls wait for a connection; \(lastFailure ?? "")")))
    }
    let key = ObjectIdentifier(ticket)
    let call = ClientUnaryCall(self, method, message) { [unowned self] result in
      tickets[key] = nil
      completion(result)
    }
    tickets[key] = call
    calls[ObjectIdentifier(call)] = call
    call.begin(deadline: deadline)
  }

  func cancel(_ ticket: CallTicket) { tickets[ObjectIdentifier(ticket)]?.cancel(.cancelled) }

  func forget(_ call: ClientUnaryCall) { calls[ObjectIdentifier(call)] = nil }

  func metadata(token: String?, needsLeader: Bool) -> [(name: String, value: String)] {
    var metadata: [(name: String, value: String)] = []
    if let token { metadata.append(("token", token)) }
    if needsLeader, configuration.requiresLeader { metadata.append(("hasleader", "true")) }
    return metadata
  }

  // MARK: The connection

  /// Calls `linkUp`, at once or when there is a connection. A user that no longer needs it must call `retire`.
  func whenUp(_ user: any LinkUser) {
    switch link {
    case .closed: return user.linkFailed(.closed)
    case .up(let connection, _, _) where connection.isUsable:
      switch token {
      case .known(let token): return user.linkUp(connection, token: token)
      case .notNeeded: return user.linkUp(connection, token: nil)
      case .asking: waiting.append(user)
      case .unknown:
        waiting.append(user)
        authenticate(connection)
      }
    case .up, .resting, .dialling: waiting.append(user)
    case .idle:
      waiting.append(user)
      dial()
    }
  }

  func retire(_ user: any LinkUser) { waiting.removeAll { $0 === user } }

  private func dial() {
    let choice = roster.next(at: eventLoop.now)
    if let notBefore = choice.notBefore {
      link = .resting(
        eventLoop.assumeIsolated().scheduleTask(deadline: notBefore) {
          guard case .resting = self.link else { return }
          self.link = .idle
          if !self.waiting.isEmpty { self.dial() }
        })
      return
    }
    let dial = Dial(
      roster.endpoints[choice.index], configuration, eventLoop: eventLoop, logger: logger
    ) { [unowned self] dial, change in
      changed(dial, endpoint: choice.index, change)
    }
    link = .dialling(dial, since: eventLoop.now)
    dial.begin(tls)
  }

  private func changed(_ dial: Dial, endpoint: Int, _ change: GRPCClientConnection.Change) {
    let connection = dial.connection
    switch change {
    case .ready:
      guard case .dialling(let current, _) = link, current === dial else {
        return connection.close("no longer needed")
      }
      logger.debug("connected", metadata: ["endpoint": "\(roster.endpoints[endpoint])"])
      link = .up(connection, endpoint: endpoint, since: eventLoop.now)
      comeUp(connection)
    case .draining(let reason):
      draining[ObjectIdentifier(connection)] = connection
      dropLink(connection, reason)
    case .closed(let reason):
      draining[ObjectIdentifier(connection)] = nil
      switch link {
      case .dialling(let current, _) where current === dial:
        logger.debug(
          "cannot connect", metadata: ["endpoint": "\(roster.endpoints[endpoint])", "reason": "\(reason)"])
        lastFailure = "\(roster.endpoints[endpoint]): \(reason)"
        roster.failed(endpoint, at: eventLoop.now, chance: .random(in: 0...1))
        link = .idle
        if !waiting.isEmpty { self.dial() }
      default: dropLink(connection, reason)
      }
    }
  }

  /// The connection accepts no further calls.
  private func dropLink(_ connection: GRPCClientConnection, _ reason: String) {
    guard case .up(let current, let endpoint, let since) = link, current === connection else { return }
    logger.debug("connection left", metadata: ["endpoint": "\(roster.endpoints[endpoint])", "reason": "\(reason)"])
    lastFailure = "\(roster.endpoints[endpoint]): \(reason)"
    link = .idle
    // An endpoint whose connections break soon after they were made pauses longer each time.
    if eventLoop.now - since > pauses.max { roster.worked(endpoint) }
    roster.failed(endpoint, at: eventLoop.now, chance: .random(in: 0...1))
    if case .asking = token { token = .unknown }
    watches.linkLost()
    leases.linkLost()
    if !waiting.isEmpty, case .idle = link { dial() }
  }

  /// Leaves a member that cannot serve requests at the moment, if there is another to try. Open calls may still finish
  /// on the old connection.
  func leave(_ connection: GRPCClientConnection, _ reason: String) {
    guard case .up(let current, _, _) = link, current === connection, roster.hasAlternatives else { return }
    connection.drain(reason)
  }

  /// See `EtcdClient.reconnect`.
  func reconnect(ifOlderThan age: TimeAmount?, dialsOlderThan dialAge: TimeAmount) {
    let reason = "given up by the caller"
    switch link {
    case .idle, .closed: break
    case .resting(let timer):
      timer.cancel()
      roster.forgive()
      link = .idle
      if !waiting.isEmpty { dial() }
    case .dialling(let dial, let since):
      guard eventLoop.now - since >= dialAge else { return }
      dial.connection.close(reason)
    case .up(let connection, _, let since):
      guard let age, eventLoop.now - since >= age else { return }
      connection.close(reason)
    }
  }

  private func comeUp(_ connection: GRPCClientConnection) {
    if case .unknown = token { return authenticate(connection) }
    let token: String? = if case .known(let known) = token { known } else { nil }
    releaseWaiting { $0.linkUp(connection, token: token) }
  }

  private func releaseWaiting(_ body: (any LinkUser) -> Void) {
    let users = waiting
    waiting = []
    for user in users { body(user) }
  }

  // MARK: Authentication

  /// The server has refused the token; the next call requests a new one.
  func dropToken(_ stale: String?) {
    switch token {
    case .known(let current) where current == stale: token = .unknown
    case .notNeeded where stale == nil && hasCredentials: token = .unknown
    default: break
    }
  }

  private func authenticate(_ connection: GRPCClientConnection) {
    guard let credentials = configuration.credentials else { return }
    token = .asking
    TokenRequest(credentials, on: connection, timeout: configuration.dialTimeout, eventLoop: eventLoop) {
      [unowned self] outcome in
      guard case .up(let current, _, _) = link, current === connection, case .asking = token else { return }
      switch outcome {
      case .token(let text): token = .known(text)
      case .notNeeded: token = .notNeeded
      case .refused(let error):
        token = .unknown
        return releaseWaiting { $0.linkFailed(error) }
      case .again(let reason):
        token = .unknown
        lastFailure = reason
        return connection.close(reason)
      }
      comeUp(connection)
    }.begin()
  }

  // MARK: Closing

  func close(_ done: @escaping @Sendable () -> Void) {
    guard !isClosed else { return done() }
    let last = link
    link = .closed
    for call in Array(calls.values) { call.cancel(.closed) }
    watches.close(.closed)
    leases.close(.closed)
    releaseWaiting { $0.linkFailed(.closed) }
    switch last {
    case .resting(let timer): timer.cancel()
    case .dialling(let dial, _): dial.cancel()
    case .up(let connection, _, _): connection.close("the client was closed")
    case .idle, .closed: break
    }
    for connection in Array(draining.values) { connection.close("the client was closed") }
    // The sockets are closed in this turn of the event loop, or at its end.
    eventLoop.execute(done)
  }
}
