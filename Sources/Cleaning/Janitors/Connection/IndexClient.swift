import DeliveryCore
import HostSupport
import NIOCore
import NIOPosix
import Primitives
import SidecarCore
import TextFormats
import Wire

/// The sidecar's entries of one cache, as a janitor asks about them on the event socket.
package final class IndexClient {
  package enum Failure: Error, CustomStringConvertible {
    case away(String)
    case refused(String)
    case unknownCache(String)
    /// The answer may still come.
    case pending

    package var description: String {
      switch self {
      case .away(let reason), .refused(let reason), .unknownCache(let reason): reason
      case .pending: "no answer yet"
      }
    }
  }

  /// Short enough for the janitor to keep its subscription, and to stop when it is told to.
  package static let answerTimeout = TimeAmount.seconds(10)
  private static let checkTimeout = TimeAmount.seconds(2)

  /// The cache's policy in the last answer.
  package private(set) var policy: CachePolicy?
  /// See `JanitorAnswer.isReported`.
  private(set) var isReported = true
  /// Takes the place of the socket.
  let host: (any JanitorHost)?
  /// How long the calls of `poll` may still wait, all together.
  var patienceMilliseconds: Int64 = 0
  /// For how long `poll` has asked the store in vain.
  private(set) var unansweredMilliseconds: Int64 = 0
  private var unansweredSince: Int64?
  private let client: WebClient
  private let target: String

  package init(
    socketPath: String, cache: String, host: (any JanitorHost)? = nil,
    answerTimeout: TimeAmount = IndexClient.answerTimeout
  ) {
    self.host = host
    var limits = WebClient.Limits()
    limits.answerTimeout = answerTimeout
    client = WebClient(.unix(path: socketPath), limits: limits)
    target = "\(JanitorRequest.path)?cache=\(PercentEncoding.encoded(cache.utf8))"
  }

  /// The sidecar's message if it lacks this cache. Nil if it has it, or does not answer. The event stream itself
  /// takes subscriptions to any name.
  package static func refusal(of cache: String, at socketPath: String) -> String? {
    do throws(Failure) {
      let index = IndexClient(socketPath: socketPath, cache: cache, answerTimeout: checkTimeout)
      _ = try index.answer(to: index.send(.living([])), withinMilliseconds: .max)
    } catch {
      if case .unknownCache(let reason) = error { return reason }
    }
    return nil
  }

  func send(_ request: JanitorRequest) -> StoreRequest {
    let sent = StoreRequest(request)
    if let host {
      host.send(request, answering: sent)
    } else {
      Self.send(sent, to: target, by: client)
    }
    return sent
  }

  private static func send(_ sent: StoreRequest, to target: String, by client: WebClient) {
    Task { sent.deliver(await send(sent.request, to: target, by: client)) }
  }

  func answer(to sent: StoreRequest, withinMilliseconds time: Int64) throws(Failure) -> JanitorAnswer {
    keep(try sent.answer(withinMilliseconds: time).get())
  }

  /// Sends the request unless it is in `sent` already. After `pending`, call it again in a later round.
  @discardableResult
  func poll(_ request: JanitorRequest, _ sent: inout StoreRequest?) throws(Failure) -> JanitorAnswer {
    let open = sent.take().flatMap { $0.request == request ? $0 : nil } ?? send(request)
    let begun = monotonicMilliseconds()
    defer { patienceMilliseconds -= monotonicMilliseconds() - begun }
    do throws(Failure) {
      let received = try answer(to: open, withinMilliseconds: patienceMilliseconds)
      noteWait(for: request, since: nil)
      return received
    } catch {
      if case .pending = error { sent = open }
      noteWait(for: request, since: unansweredSince ?? begun)
      throw error
    }
  }

  private func noteWait(for request: JanitorRequest, since: Int64?) {
    // The sidecar takes a census without the store.
    if case .census = request { return }
    unansweredSince = since
    unansweredMilliseconds = since.map { monotonicMilliseconds() - $0 } ?? 0
  }

  @discardableResult
  package func answer(to request: JanitorRequest) async throws(Failure) -> JanitorAnswer {
    keep(try await Self.send(request, to: target, by: client).get())
  }

  private static func send(_ request: JanitorRequest, to target: String, by client: WebClient) async
    -> StoreRequest.Answer
  {
    let body = ByteBuffer(bytes: request.encoded())
    do {
      let headers = [("host", "leasehold")]
      return .success(try read(await client.send("POST", target, headers: headers, body: body, isIdempotent: true)))
    } catch {
      return .failure(error as? Failure ?? .away("\(error)"))
    }
  }

  /// Until the next answer.
  func forgetPolicy() { policy = nil }

  private func keep(_ answer: JanitorAnswer) -> JanitorAnswer {
    (policy, isReported) = (answer.policy, answer.isReported)
    return answer
  }

  private static func read(_ received: WebAnswer) throws(Failure) -> JanitorAnswer {
    guard received.status == 200 else {
      let problem = try? JSONValue(parsing: received.body.readableBytesView)
      let reason =
        if case .text(let text)? = problem?["detail"] { text } else { "the sidecar answers \(received.status)" }
      if problem?["field"] == .text("cache") { throw .unknownCache(reason) }
      throw received.status >= 500 ? .away(reason) : .refused(reason)
    }
    do {
      return try JanitorAnswer(decoding: Array(received.body.readableBytesView))
    } catch {
      throw .refused("the sidecar's answer cannot be read: \(error)")
    }
  }
}
