import EtcdAPI
import NIOCore
import Wire

/// Exchanges the user's name and password for a token, on one connection.
final class TokenRequest: GRPCCallReceiver {
  enum Outcome {
    case token(String)
    /// Authentication is disabled in the cluster.
    case notNeeded
    case refused(EtcdError)
    /// Try again later, possibly on another member.
    case again(String)
  }

  private let credentials: EtcdClientConfiguration.Credentials
  private let connection: GRPCClientConnection
  private let timeout: TimeAmount
  private let eventLoop: any EventLoop
  private var completion: ((Outcome) -> Void)?
  private var timer: Scheduled<Void>?
  private var answer: ByteBuffer?

  init(
    _ credentials: EtcdClientConfiguration.Credentials, on connection: GRPCClientConnection, timeout: Duration,
    eventLoop: any EventLoop, _ completion: @escaping (Outcome) -> Void
  ) {
    self.credentials = credentials
    self.connection = connection
    self.timeout = TimeAmount(timeout)
    self.eventLoop = eventLoop
    self.completion = completion
  }

  /// The call keeps this object alive until it has ended.
  func begin() {
    var request = EtcdAuthenticateRequest()
    request.name = credentials.user
    request.password = credentials.password
    let call = connection.start(UnaryMethod.authenticate.path, receiver: self)
    guard completion != nil else { return }
    call.send(request.wireBuffer)
    call.finishSending()
    timer = eventLoop.assumeIsolated().scheduleTask(in: timeout) {
      call.cancel()
      self.finish(.again("no answer to the request for a token"))
    }
  }

  func received(_ message: ByteBuffer) { answer = message }

  func ended(_ end: GRPCCallEnd) {
    switch Verdict.of(end, .read, hasCredentials: false) {
    case .succeeded:
      guard let answer, let response = try? EtcdAuthenticateResponse(wire: answer), !response.token.isEmpty else {
        return finish(.refused(.badAnswer("a request for a token was answered without one")))
      }
      finish(.token(response.token))
    case .failed where end.status.message == "etcdserver: authentication is not enabled": finish(.notNeeded)
    case .failed(let error): finish(.refused(error))
    case .again(let reason), .againWithNewToken(let reason): finish(.again(reason))
    }
  }

  private func finish(_ outcome: Outcome) {
    timer?.cancel()
    guard let completion else { return }
    self.completion = nil
    completion(outcome)
  }
}
