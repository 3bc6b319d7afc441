import NIOCore
import Wire

/// One unary call with all its attempts. Lives on the event loop.
final class ClientUnaryCall: GRPCCallReceiver, LinkUser {
  private enum State {
    /// Waiting for a connection.
    case waiting
    case pausing(Scheduled<Void>)
    case open(GRPCClientCall, on: GRPCClientConnection, since: NIODeadline)
    case over
  }

  private unowned let core: ClientCore
  private let method: UnaryMethod
  private let message: ByteBuffer
  private let completion: (Result<ByteBuffer, EtcdError>) -> Void
  private var state = State.waiting
  private var deadline = NIODeadline.distantFuture
  private var timer: Scheduled<Void>?
  /// The call was moved to another member because the first one did not answer. This happens only once, so that a slow
  /// cluster does not get the same request again and again.
  private var hasMoved = false
  private var attempts = 0
  private var tokenRenewals = 0
  private var token: String?
  private var answer: ByteBuffer?
  private var lastReason: String?

  init(
    _ core: ClientCore, _ method: UnaryMethod, _ message: ByteBuffer,
    _ completion: @escaping (Result<ByteBuffer, EtcdError>) -> Void
  ) {
    self.core = core
    self.method = method
    self.message = message
    self.completion = completion
  }

  func begin(deadline: NIODeadline) {
    self.deadline = deadline
    // A request that must not be carried out twice stays with its member until the deadline.
    hasMoved = method.repetition == .write || !core.hasAlternatives
    scheduleTimer(from: core.eventLoop.now)
    core.whenUp(self)
  }

  private func scheduleTimer(from moment: NIODeadline) {
    let next = hasMoved ? deadline : min(deadline, moment + EtcdClientLimits.answerPatience)
    timer = core.eventLoop.assumeIsolated().scheduleTask(deadline: next) { self.timerStruck() }
  }

  private func timerStruck() {
    let now = core.eventLoop.now
    guard now < deadline else { return expired() }
    guard case .open(let call, let connection, let since) = state else { return scheduleTimer(from: now) }
    if now - since >= EtcdClientLimits.answerPatience {
      hasMoved = true
      call.cancel()
      state = .waiting
      let reason = "a request was not answered"
      core.leave(connection, reason)
      again(reason, at: .zero)
      scheduleTimer(from: now)
    } else {
      scheduleTimer(from: since)
    }
  }

  // MARK: Attempts

  func linkUp(_ connection: GRPCClientConnection, token: String?) {
    guard case .waiting = state else { return }
    attempts += 1
    answer = nil
    self.token = token
    let call = connection.start(
      method.path, metadata: core.metadata(token: token, needsLeader: method.needsLeader), receiver: self)
    // A connection that accepts no calls has called `ended` already.
    guard case .waiting = state else { return }
    state = .open(call, on: connection, since: core.eventLoop.now)
    call.send(message)
    call.finishSending()
    connection.expectAnswer()
  }

  func linkFailed(_ error: EtcdError) { finish(.failure(error)) }

  func received(_ message: ByteBuffer) {
    // The first message is the answer. A second one would be the server's mistake.
    if answer == nil { answer = message }
  }

  func ended(_ end: GRPCCallEnd) {
    if case .over = state { return }
    let connection: GRPCClientConnection? = if case .open(_, let connection, _) = state { connection } else { nil }
    state = .waiting
    let message = end.status.message
    if let connection, end.reach == .answered, Verdict.isAboutMember(message) { core.leave(connection, message) }
    switch Verdict.of(end, method.repetition, hasCredentials: core.hasCredentials) {
    case .succeeded:
      finish(
        answer.map { .success($0) } ?? .failure(.badAnswer("the status is OK, but the response message is missing")))
    case .failed(let error):
      finish(.failure(error))
    case .again(let reason):
      again(reason, at: end.reach == .untouched && attempts == 1 ? .zero : nil)
    case .againWithNewToken(let reason):
      tokenRenewals += 1
      core.dropToken(token)
      guard tokenRenewals <= EtcdClientLimits.maxTokenRenewals else {
        return finish(.failure(Verdict.refusal(end.status)))
      }
      again(reason, at: .zero)
    }
  }

  private func again(_ reason: String, at pause: TimeAmount?) {
    lastReason = reason
    guard attempts < core.configuration.retry.maxAttempts else { return finish(.failure(.unreachable(reason))) }
    let pause = pause ?? core.pauses.pause(after: attempts, chance: .random(in: 0...1))
    state = .pausing(
      core.eventLoop.assumeIsolated().scheduleTask(in: pause) {
        guard case .pausing = self.state else { return }
        self.state = .waiting
        self.core.whenUp(self)
      })
  }

  // MARK: End of the call

  private func expired() {
    switch state {
    case .over: break
    case .waiting, .pausing:
      finish(.failure(.unreachable("time-out; \(lastReason ?? core.lastFailure ?? "there was no connection")")))
    case .open(_, let connection, let since):
      finish(.failure(.unanswered("time-out; there was no answer")))
      // If nothing has arrived from the server since the call began, it may have failed.
      if connection.lastRead < since { connection.probe() }
    }
  }

  func cancel(_ error: EtcdError) { finish(.failure(error)) }

  private func finish(_ result: Result<ByteBuffer, EtcdError>) {
    switch state {
    case .over: return
    case .waiting: core.retire(self)
    case .pausing(let timer): timer.cancel()
    case .open(let call, _, _): call.cancel()
    }
    state = .over
    timer?.cancel()
    core.forget(self)
    completion(result)
  }
}
