import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdClientCore
import NIOCore
import Primitives
import TextFormats
import Wire

/// What a callback asks of the sidecar, as one subscriber.
struct SubscriberCalls: Sendable {
  typealias Stream = AsyncStream<HTTPResponse>.Continuation

  /// A temporary machine that has been away for so long does not return.
  private static let temporaryPatienceSeconds = 120

  let site: CallbackSite
  let name: String

  func subscribe(toEvictionsIn cache: String, into parts: Stream) {
    subscribe(with: "kinds=evict&cache=\(cache)", into: parts)
  }

  func subscribe(to kinds: Set<EventKind>, into parts: Stream) {
    subscribe(with: "kinds=\(kinds.map(\.rawValue).sorted().joined(separator: ","))&from=now", into: parts)
  }

  private func subscribe(with choice: String, into parts: Stream) {
    var options = [
      "name=\(name)", choice, "inflight=\(CallQueue.maxHeldEvents)",
      "ackwait=\(CallQueue.acknowledgeWaitMilliseconds)ms",
    ]
    if site.isTemporary { options.append("expire=\(Self.temporaryPatienceSeconds)s") }
    site.api.stream(HTTPRequest(method: "GET", path: "/v1/events", query: options.joined(separator: "&")), into: parts)
  }

  /// Returns the reply to each line; nil for one about a stale event.
  @discardableResult
  func send(_ lines: [String]) async throws(LocalAPI.Failure) -> [ArraySlice<UInt8>?] {
    guard !lines.isEmpty else { return [] }
    let body = try await site.api.ask(
      "POST", "/v1/ack", "name=\(name)", ByteBuffer(string: lines.joined(separator: "\n")))
    var replies: [ArraySlice<UInt8>?] = []
    for reply in body.split(separator: UInt8(ascii: "\n")) {
      let isAccepted = reply.starts(with: #"{"t":"ok""#.utf8)
      if !isAccepted, case let refusal = try LocalAPI.value(reply), refusal.text("code") != "stale" {
        throw LocalAPI.Failure(status: 503, description: refusal.text("msg") ?? refusal.jsonText)
      }
      replies.append(isAccepted ? reply : nil)
    }
    return replies
  }

  /// The subscriber's position, if this reply has it.
  static func floor(in reply: ArraySlice<UInt8>) -> UInt64? {
    (try? JSONValue(parsing: reply))?.integer("acked").flatMap(UInt64.init(exactly:))
  }

  /// Sends the report of a callback that is not connected. Returns whether its name has subscribed before.
  func announce(_ report: CallbackReport) async throws(LocalAPI.Failure) -> Bool {
    do {
      try await send([report.line])
      return true
    } catch {
      guard error.status == 404 else { throw error }
      return false
    }
  }
}
