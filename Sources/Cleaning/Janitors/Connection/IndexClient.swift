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
  /// What the janitor does while it waits for an answer.
  var meanwhile: (() -> Void)?
  private let client: WebClient
  private let target: String
  private let patience = StorePatience()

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
    let answer = try patience.answer(to: request, meanwhile: meanwhile ?? {}) { [client, target] deliver in
      Task { deliver(await Self.send(request, to: target, by: client)) }
    }
    return keep(answer)
  }

  @discardableResult
  package func answer(to request: JanitorRequest) async throws(Failure) -> JanitorAnswer {
    keep(try await Self.send(request, to: target, by: client).get())
  }

  private static func send(_ request: JanitorRequest, to target: String, by client: WebClient) async
    -> StorePatience.Answer
  {
    let body = ByteBuffer(bytes: request.encoded())
    do {
      let headers = [("host", "leasehold")]
      return .success(try read(await client.send("POST", target, headers: headers, body: body, isIdempotent: true)))
    } catch {
      return .failure(error as? Failure ?? .away("\(error)"))
    }
  }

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
