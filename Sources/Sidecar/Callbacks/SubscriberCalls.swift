import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdClientCore
import NIOCore
import Primitives
import TextFormats
import Wire

/// What a callback asks of the sidecar, as one subscriber.
struct SubscriberCalls: Sendable {
  struct Failure: Error, CustomStringConvertible {
    let status: Int
    let description: String
  }

  private static let entriesAtOnce = 16
  /// A temporary machine that has been away for so long does not return.
  private static let temporaryPatienceSeconds = 120

  let api: LocalAPI
  let name: String
  let cache: String

  private var nameQuery: String { "name=\(name)" }
  private var cachePath: String { "/v1/caches/\(cache)" }

  func subscribe(to kinds: [EventKind], isTemporary: Bool, into parts: AsyncStream<HTTPResponse>.Continuation) {
    var options = [
      nameQuery, "kinds=\(kinds.map(\.rawValue).joined(separator: ","))", "inflight=\(CallQueue.maxHeldEvents)",
      "ackwait=\(CallQueue.acknowledgeWaitMilliseconds)ms", kinds == [.evict] ? "cache=\(cache)" : "from=now",
    ]
    if isTemporary { options.append("expire=\(Self.temporaryPatienceSeconds)s") }
    api.stream(HTTPRequest(method: "GET", path: "/v1/events", query: options.joined(separator: "&")), into: parts)
  }

  /// Returns for each line whether it was accepted. The others were about stale events.
  @discardableResult
  func send(_ lines: [String]) async throws(Failure) -> [Bool] {
    guard !lines.isEmpty else { return [] }
    let replies = try await ask("POST", "/v1/ack", nameQuery, ByteBuffer(string: lines.joined(separator: "\n")))
    var verdicts: [Bool] = []
    for reply in replies.split(separator: UInt8(ascii: "\n")) {
      let isAccepted = reply.starts(with: #"{"t":"ok""#.utf8)
      if !isAccepted, case let refusal = try Self.value(reply), refusal.text("code") != "stale" {
        throw Failure(status: 503, description: refusal.text("msg") ?? refusal.jsonText)
      }
      verdicts.append(isAccepted)
    }
    return verdicts
  }

  /// Sends the report of a callback that is not connected. Returns whether its name has subscribed before.
  func announce(_ report: CallbackReport) async throws(Failure) -> Bool {
    do {
      try await send([report.line])
      return true
    } catch {
      guard error.status == 404 else { throw error }
      return false
    }
  }

  func adopt(_ reports: [CacheState.Report]) async throws(Failure) {
    guard !reports.isEmpty else { return }
    var writer = JSONWriter()
    for report in reports { report.encodeLine(into: &writer) }
    _ = try await ask("POST", "\(cachePath)/entries", "", ByteBuffer(bytes: writer.bytes))
  }

  // MARK: References

  /// Evictions whose refs the sidecar does not tell are carried out one at a time.
  func addRefs(to messages: inout [StreamMessage]) async throws(Failure) {
    let open = messages.enumerated().compactMap { place, message in message.keyWithoutRefs.map { (place, $0) } }
    guard !open.isEmpty else { return }
    guard try await mayHaveReferences() else {
      for (place, _) in open { messages[place].set(refs: []) }
      return
    }
    for part in open.parts(of: Self.entriesAtOnce) {
      let lookups = part.map { place, key in (place, Task(executorPreference: api) { await refs(of: key) }) }
      for (place, lookup) in lookups { messages[place].set(refs: try await lookup.value.get()) }
    }
  }

  private func mayHaveReferences() async throws(Failure) -> Bool {
    let question = ByteBuffer(bytes: JanitorRequest.standings([], withReferrers: true).encoded())
    let answer = try await ask("POST", JanitorRequest.path, "cache=\(cache)", question)
    guard let standings = try? JanitorAnswer(decoding: answer).standings else { return true }
    return standings.source != .store || standings.hasReferences
  }

  private func refs(of key: Bytes) async -> Result<[Bytes], Failure> {
    do {
      let entry = try await ask("GET", "\(cachePath)/entries/", "key64=\(Base64.text(of: key))")
      return .success(try Self.value(entry).texts("refs").map { Bytes($0) })
    } catch {
      return error.status == 404 ? .success([]) : .failure(error)
    }
  }

  // MARK: Requests

  private func ask(
    _ method: String, _ path: String, _ query: String = "", _ body: ByteBuffer = ByteBuffer()
  ) async throws(Failure) -> [UInt8] {
    try Self.body(of: await api.answer(to: HTTPRequest(method: method, path: path, query: query, body: body)))
  }

  static func body(of response: HTTPResponse) throws(Failure) -> [UInt8] {
    let body = Array(buffer: response.body)
    if (200..<300).contains(response.status) { return body }
    throw Failure(status: response.status, description: try value(body).text("detail") ?? "status \(response.status)")
  }

  private static func value(_ bytes: some Collection<UInt8>) throws(Failure) -> JSONValue {
    do { return try JSONValue(parsing: bytes, maxBytes: Limits.maxHTTPBodyBytes) } catch {
      throw Failure(status: 502, description: "the sidecar's answer cannot be read: \(error)")
    }
  }
}
