import HostSupport
import LeaseholdCallbackCore
import NIOCore
import Synchronization
import Wire

/// The server that a callback calls.
package protocol CalledServer: Sendable {
  func look() async -> SocketLook
  /// It is sent only once, because a second try needs a new confirmation. `onConnection` is called just before that.
  func post(_ call: Call, onConnection: (@Sendable () async -> Void)?) async -> CallOutcome
  /// Like `post`, over a connection that an earlier deletion has left open. Returns false, and sends nothing, if there is none.
  func postAtOnce(deletion call: Call, then take: @escaping @Sendable (CallOutcome) -> Void) -> Bool
  /// `take` gets the parts of a list, and returns whether to read on.
  func list(_ cache: String, take: @Sendable (ByteBuffer) async -> Bool) async -> BlobListing.Ending
}

/// The requests to a server on its Unix socket.
package struct ServerCalls: CalledServer {
  /// It is room for a framework's error page.
  private static let maxAnswerBytes = 1 << 20
  /// Servers wait longer, so they do not close a connection that is about to be used.
  private static let idleMilliseconds: Int64 = 500
  private static let headers: [(name: String, value: String)] = [("Content-Type", "application/json")]

  private let socket: ServerSocket
  private let evictions: WebClient
  private let engine: EngineConnections
  private let listings: WebClient

  package init(socketPath: String) {
    socket = ServerSocket(path: socketPath)
    var limits = WebClient.Limits()
    limits.answerTimeout = .seconds(BlobListing.partSeconds)
    listings = WebClient(.unix(path: socketPath), limits: limits)
    limits.answerTimeout = TimeAmount(CallOutcome.timeLimit)
    limits.maxAnswerBytes = Self.maxAnswerBytes
    limits.idleTimeout = .milliseconds(Self.idleMilliseconds)
    limits.maxConnections = CallWindow.most
    evictions = WebClient(.unix(path: socketPath), limits: limits)
    engine = EngineConnections { [limits] in WebClient(.unix(path: socketPath), limits: limits) }
  }

  package func look() async -> SocketLook { await BlockingThreads.run { socket.look() } }

  package func post(_ call: Call, onConnection: (@Sendable () async -> Void)?) async -> CallOutcome {
    let client: WebClient = call.deletion == nil ? engine.take() : evictions
    defer { if call.deletion == nil { engine.giveBack(client) } }
    do {
      let answer = try await client.send(
        "POST", call.path, headers: Self.headers, body: ByteBuffer(bytes: call.body), isIdempotent: false,
        onConnection: onConnection)
      return .answered(ServerAnswer(answer))
    } catch {
      return CallOutcome(error)
    }
  }

  package func postAtOnce(deletion call: Call, then take: @escaping @Sendable (CallOutcome) -> Void) -> Bool {
    evictions.sendAtOnce("POST", call.path, headers: Self.headers, body: ByteBuffer(bytes: call.body)) { result in
      switch result {
      case .success(let answer): take(.answered(ServerAnswer(answer)))
      case .failure(let failure): take(CallOutcome(failure))
      }
    }
  }

  package func list(_ cache: String, take: @Sendable (ByteBuffer) async -> Bool) async -> BlobListing.Ending {
    let other = Mutex<WebAnswer?>(nil)
    var ending = BlobListing.Ending.complete
    do {
      try await listings.download("/blobs", headers: [("Leasehold-Cache", cache), ("Accept-Encoding", "identity")]) {
        part in
        if (200..<300).contains(part.status), part.encoding == nil { return await take(part.body) }
        return other.withLock { other in
          if other == nil { other = part } else { other?.body.writeImmutableBuffer(part.body) }
          return other?.body.readableBytes ?? 0 < ServerAnswer.maxReadBytes
        }
      }
    } catch {
      ending = if case .unreachable = error { .notBegun } else { .broken(reason: error.description) }
    }
    guard let answer = other.withLock({ $0 }) else { return ending }
    if (200..<300).contains(answer.status), let encoding = answer.encoding { return .compressed(encoding: encoding) }
    return .refused(ServerAnswer(answer))
  }
}

/// Gives each call to a CI engine its connection, and keeps one only while no other call is open. A server with one worker serves
/// one connection until it is closed, so a kept connection would hold up the calls that have begun beside it.
private final class EngineConnections: Sendable {
  private let make: @Sendable () -> WebClient
  private let state: Mutex<(openCalls: Int, kept: WebClient?)> = Mutex((0, nil))

  init(_ make: @escaping @Sendable () -> WebClient) { self.make = make }

  func take() -> WebClient {
    let kept: WebClient? = state.withLock { state in
      state.openCalls += 1
      return state.kept.take()
    }
    return kept ?? make()
  }

  /// A client that is not kept closes its connection.
  func giveBack(_ client: WebClient) {
    state.withLock { state in
      state.openCalls -= 1
      if state.openCalls == 0 { state.kept = client }
    }
  }
}

extension CallOutcome {
  fileprivate init(_ failure: WebFailure) {
    switch failure {
    case .unreachable(let reason, _): self = .refused(reason: reason)
    case .unanswered: self = .unanswered
    case .interrupted, .malformed, .tooLong, .cancelled: self = .broken(reason: failure.description)
    }
  }
}

extension WebAnswer {
  /// Nil unless the body is compressed.
  fileprivate var encoding: String? { header("Content-Encoding").flatMap { $0.lowercased() == "identity" ? nil : $0 } }
}

extension ServerAnswer {
  fileprivate init(_ answer: WebAnswer) {
    let body = answer.encoding == nil ? answer.body : ByteBuffer()
    self.init(
      status: answer.status, location: answer.header("Location"), deleted: answer.header(Self.deletedHeader),
      body: body.readableBytesView)
  }
}
