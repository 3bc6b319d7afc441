import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import LeaseholdClientCore
import Logging
import NIOCore
import Primitives
import SidecarCore
import SidecarServer
import TextFormats
import Wire

/// The link of a callback in an attached sidecar. It speaks the event stream and the HTTP API with the member.
package struct RelayedLink: CallbackLink {
  private static let patience: TimeAmount = .seconds(30)
  private static let lookupsAtOnce: Int = 16

  private let api: AttachedAPI
  private let failures: FailureLog

  package init(_ api: AttachedAPI, logger: Logger) {
    self.api = api
    failures = FailureLog(logger)
  }

  private func ask(_ request: HTTPRequest) async throws(OpFailure) -> [UInt8] {
    try await api.answer(to: request, within: Self.patience).successfulBody()
  }

  // MARK: Events

  package func follow(_ subscription: Subscription, _ take: @Sendable ([CallbackMessage]) async -> Void)
    async throws(OpFailure)
  {
    for await part in api.lines(after: subscription.line) {
      var messages: [CallbackMessage] = []
      for value in try JSONValue.lines(in: part) { messages += try Self.messages(in: value) }
      if let cache = subscription.cache { await addRefs(to: &messages, in: cache) }
      await take(messages)
    }
  }

  private static func messages(in value: JSONValue) throws(OpFailure) -> [CallbackMessage] {
    switch try ReceivedMessage(value) {
    case .hello(let hello): return CallbackMessage.all(in: [.hello(hello)])
    case .evict(let events): return CallbackMessage.all(in: [.evictBatch(events)])
    case .cancel(let sequence, let eviction, let entry, let generation, let stillDeletes):
      let requestedAt: Int64? = stillDeletes ? value.text("used").flatMap { TimestampText.milliseconds($0) } : nil
      let cancel: EventMessage = .cancel(
        sequence: sequence, of: eviction, entry, generation: generation, requestedAtMilliseconds: requestedAt,
        refs: value.refs)
      return CallbackMessage.all(in: [cancel])
    case .other(let type, let sequence?):
      guard let kind = EventKind(rawValue: type) else { return [] }
      return [.call(Call(sequence: sequence, kind: kind, id: value.text("id") ?? "", body: Array(value.jsonText.utf8)))]
    case .gap: return [.gap]
    case .failure(let code, let message, _): throw OpFailure(EventErrorCode(rawValue: code) ?? .unavailable, message)
    case .other, .heartbeat, .ok, .confirmed, .live: return []
    }
  }

  package func areDue(_ sequences: [UInt64], for name: String) async throws(OpFailure) -> [Bool] {
    try await replies(to: sequences.map { "wip \($0)" }, as: name).map { $0 != nil }
  }

  package func send(_ ops: [SubscriberOp], disk: ServerFolder.Space?, as name: String) async throws(OpFailure)
    -> Receipt
  {
    let replies: [JSONValue?] = try await replies(to: ops.map(\.line) + [disk?.line].compactMap(\.self), as: name)
    var receipt: Receipt = Receipt()
    receipt.floor = UInt64(clamping: replies.compactMap { $0?.integer("acked") }.max() ?? 0)
    receipt.stale = zip(ops, replies).filter { $1 == nil }.map(\.0)
    return receipt
  }

  /// Returns the reply to each line; nil for one about a stale event.
  private func replies(to lines: [String], as name: String) async throws(OpFailure) -> [JSONValue?] {
    let body: ByteBuffer = ByteBuffer(string: lines.joined(separator: "\n"))
    let answer: [UInt8] = try await ask(HTTPRequest(method: "POST", path: "/v1/ack", query: "name=\(name)", body: body))
    return try JSONValue.lines(in: answer).map { reply throws(OpFailure) in
      guard reply.text("t") != "ok" else { return reply }
      let code: EventErrorCode? = reply.text("code").flatMap(EventErrorCode.init)
      guard code == .stale else { throw OpFailure(.unavailable, reply.text("msg") ?? reply.jsonText) }
      return nil
    }
  }

  package func forget(_ name: String) async throws(OpFailure) {
    let request: HTTPRequest = HTTPRequest(method: "DELETE", path: "/v1/subscribers/\(name)")
    try await api.answer(to: request, within: Self.patience).checkForgotten()
  }

  // MARK: References

  /// A member leaves out refs that do not fit into a line, and one of 0.12 sends none.
  private func addRefs(to messages: inout [CallbackMessage], in cache: String) async {
    let unknown: [(place: Int, key: Bytes)] = messages.enumerated().compactMap { place, message in
      message.keyWithoutRefs.map { (place, $0) }
    }
    guard !unknown.isEmpty else { return }
    do throws(OpFailure) {
      let hasReferences: Bool = try await mayHaveReferences(in: cache)
      for part in unknown.parts(of: Self.lookupsAtOnce) {
        let lookups = part.map { one in hasReferences ? Task { await refs(of: one.key, in: cache) } : nil }
        for (one, lookup) in zip(part, lookups) { messages[one.place].set(refs: try await lookup?.value.get() ?? []) }
      }
    } catch {
      failures.note(
        "evictions are sent one at a time, because their refs are unknown", metadata: ["reason": "\(error.message)"])
    }
  }

  private func mayHaveReferences(in cache: String) async throws(OpFailure) -> Bool {
    let question: ByteBuffer = ByteBuffer(bytes: JanitorRequest.standings([], withReferrers: true).encoded())
    let answer: [UInt8] = try await ask(
      HTTPRequest(method: "POST", path: JanitorRequest.path, query: "cache=\(cache)", body: question))
    guard let standings = try? JanitorAnswer(decoding: answer).standings else { return true }
    return standings.source != .store || standings.hasReferences
  }

  private func refs(of key: Bytes, in cache: String) async -> Result<[Bytes], OpFailure> {
    let request: HTTPRequest = .entries(of: cache, "GET", below: "/", query: "key64=\(Base64.text(of: key))")
    do { return .success(try JSONValue(answer: await ask(request)).refs ?? []) } catch {
      return error.code == .nosub ? .success([]) : .failure(error)
    }
  }

  // MARK: The list

  package func hasBlobs(in cache: String) async throws(OpFailure) -> Bool {
    let page: JSONValue = try JSONValue(
      answer: await ask(.entries(of: cache, "GET", query: "limit=\(Self.sampledEntries)")))
    guard case .array(let entries)? = page["entries"] else { return false }
    return entries.contains { $0.text("state") == "live" && $0.integer("size") ?? 0 > 0 }
  }

  package func tell(_ stage: ListStage, in cache: String) async throws(OpFailure) {
    _ = try await ask(.entries(of: cache, "POST", query: stage.query))
  }

  package func adopt(_ adoptions: BlobListing.Adoptions, in cache: String) async throws(OpFailure) {
    _ = try await ask(adoptions.request(in: cache))
  }
}
