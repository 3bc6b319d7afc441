import NIOCore
import Wire

/// Uses a lasting stream.
protocol StreamOwner: AnyObject {
  /// The stream is open. The server knows nothing from earlier streams, so all requests must be sent again.
  func streamOpened(_ stream: LastingStream)
  func streamReceived(_ message: ByteBuffer)
  /// Messages on their way are lost. The stream reopens by itself.
  func streamLost()
  /// The server has refused the stream for good.
  func streamRefused(_ error: EtcdError)
}

/// A bidirectional stream that is reopened on any available connection for as long as it is needed.
final class LastingStream: GRPCCallReceiver, LinkUser {
  private enum State {
    case unwanted
    case waiting
    case pausing(Scheduled<Void>)
    case open(GRPCClientCall, on: GRPCClientConnection, token: String?)
  }

  private unowned let core: ClientCore
  private unowned let owner: any StreamOwner
  private let path: String
  private var state = State.unwanted
  /// Failures since the last message.
  private var failures = 0

  init(_ path: String, _ core: ClientCore, _ owner: any StreamOwner) {
    self.path = path
    self.core = core
    self.owner = owner
  }

  var isOpen: Bool { if case .open = state { true } else { false } }

  func want() {
    guard case .unwanted = state else { return }
    state = .waiting
    core.whenUp(self)
  }

  func unwant() {
    let last = state
    state = .unwanted
    switch last {
    case .unwanted: break
    case .waiting: core.retire(self)
    case .pausing(let timer): timer.cancel()
    case .open(let call, _, _): call.cancel()
    }
  }

  func send(_ message: ByteBuffer) {
    if case .open(let call, _, _) = state { call.send(message) }
  }

  /// Reopens the stream because it is stuck, or because its connection must not be used any more.
  func reopen() {
    guard case .open(let call, _, _) = state else { return }
    call.cancel()
    state = .waiting
    owner.streamLost()
    core.whenUp(self)
  }

  /// Reopens the stream because an answer is overdue. If nothing else has arrived from the member either, it may have
  /// failed. Another member is then tried, if there is one, long before the keepalive detects the failure.
  func reopen(unansweredFor wait: Duration) {
    if case .open(_, let connection, _) = state, core.eventLoop.now - connection.lastRead >= TimeAmount(wait) {
      core.leave(connection, "a renewal is not answered, and the connection is silent")
    }
    // If the client has left the member, the stream is reopening already and this does nothing.
    reopen()
  }

  // MARK: The connection and the call

  func linkUp(_ connection: GRPCClientConnection, token: String?) {
    guard case .waiting = state else { return }
    let call = connection.start(path, metadata: core.metadata(token: token, needsLeader: true), receiver: self)
    // A connection that accepts no calls has called `ended` already.
    guard case .waiting = state else { return }
    state = .open(call, on: connection, token: token)
    owner.streamOpened(self)
  }

  func linkFailed(_ error: EtcdError) {
    guard case .waiting = state else { return }
    state = .unwanted
    owner.streamRefused(error)
  }

  func received(_ message: ByteBuffer) {
    failures = 0
    owner.streamReceived(message)
  }

  func ended(_ end: GRPCCallEnd) {
    var token: String?
    switch state {
    case .unwanted, .pausing: return
    case .waiting: break
    case .open(_, let connection, let usedToken):
      token = usedToken
      state = .waiting
      owner.streamLost()
      if end.reach == .answered, Verdict.isAboutMember(end.status.message) {
        core.leave(connection, end.status.message)
      }
    }
    guard case .waiting = state else { return }
    switch Verdict.of(end, .repeatable, hasCredentials: core.hasCredentials) {
    case .failed(let error):
      state = .unwanted
      owner.streamRefused(error)
    case .againWithNewToken:
      core.dropToken(token)
      pause()
    case .succeeded, .again: pause()
    }
  }

  /// The token with which the stream was opened is no longer valid.
  func renewToken() {
    if case .open(_, _, let token) = state { core.dropToken(token) }
    reopen()
  }

  private func pause() {
    failures += 1
    let pause = core.pauses.pause(after: failures, chance: .random(in: 0...1))
    state = .pausing(
      core.eventLoop.assumeIsolated().scheduleTask(in: pause) {
        guard case .pausing = self.state else { return }
        self.state = .waiting
        self.core.whenUp(self)
      })
  }
}
