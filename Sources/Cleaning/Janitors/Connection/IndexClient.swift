import DeliveryCore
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
    /// The sidecar is of an earlier version.
    case refused(String)
    case unknownCache(String)

    package var description: String {
      switch self {
      case .away(let reason), .refused(let reason), .unknownCache(let reason): reason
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
  var host: (any JanitorHost)?
  /// What the janitor does while it waits for its host.
  var meanwhile: (() -> Void)?
  private let client: WebClient
  private let target: String

  package init(socketPath: String, cache: String, answerTimeout: TimeAmount = IndexClient.answerTimeout) {
    var limits = WebClient.Limits()
    limits.answerTimeout = answerTimeout
    client = WebClient(.unix(path: socketPath), limits: limits)
    target = "\(JanitorRequest.path)?cache=\(PercentEncoding.encoded(cache.utf8))"
  }

  /// The sidecar's message if it lacks this cache. Nil if it has it, does not answer, or is of a version that cannot tell. The
  /// event stream itself takes subscriptions to any name.
  package static func refusal(of cache: String, at socketPath: String) -> String? {
    do throws(Failure) {
      try IndexClient(socketPath: socketPath, cache: cache, answerTimeout: checkTimeout).ask(.living([]))
    } catch {
      if case .unknownCache(let reason) = error { return reason }
    }
    return nil
  }

  /// Blocks the thread.
  @discardableResult
  func ask(_ request: JanitorRequest) throws(Failure) -> JanitorAnswer {
    if let host { return keep(try host.answer(request, meanwhile: meanwhile ?? {})) }
    let (client, target, body) = (client, target, ByteBuffer(bytes: request.encoded()))
    let received: WebAnswer
    do {
      received = try MultiThreadedEventLoopGroup.singleton.any().makeFutureWithTask {
        try await Self.send(body, to: target, by: client)
      }.wait()
    } catch {
      throw .away("\(error)")
    }
    return try read(received)
  }

  @discardableResult
  package func answer(to request: JanitorRequest) async throws(Failure) -> JanitorAnswer {
    let received: WebAnswer
    do { received = try await Self.send(ByteBuffer(bytes: request.encoded()), to: target, by: client) } catch {
      throw .away("\(error)")
    }
    return try read(received)
  }

  private static func send(_ body: ByteBuffer, to target: String, by client: WebClient) async throws -> WebAnswer {
    try await client.send("POST", target, headers: [("host", "leasehold")], body: body, isIdempotent: true)
  }

  private func keep(_ answer: JanitorAnswer) -> JanitorAnswer {
    (policy, isReported) = (answer.policy, answer.isReported)
    return answer
  }

  private func read(_ received: WebAnswer) throws(Failure) -> JanitorAnswer {
    guard received.status == 200 else {
      let problem = try? JSONValue(parsing: received.body.readableBytesView)
      let reason =
        if case .text(let text)? = problem?["detail"] { text } else { "the sidecar answers \(received.status)" }
      if problem?["field"] == .text("cache") { throw .unknownCache(reason) }
      throw received.status >= 500 ? .away(reason) : .refused(reason)
    }
    do {
      return keep(try JanitorAnswer(decoding: Array(received.body.readableBytesView)))
    } catch {
      throw .refused("the sidecar's answer cannot be read: \(error)")
    }
  }
}
