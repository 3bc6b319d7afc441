import LeaseholdClientCore
import Primitives
import TextFormats

/// The calls of one subscriber about one cache.
struct CacheCalls: Sendable {
  /// Postponed evictions count too, so many blobs that cannot be deleted still leave room for the others.
  private static let maxHeldEvents = 4_096
  private static let eventsPerPoll = 256
  /// The other half is room for the last line, with its refs.
  private static let fullBodyBytes = Limits.maxHTTPBodyBytes / 2
  /// The bound of calls about single entries that one task makes side by side.
  static let entriesAtOnce = 16

  let subscriber: String
  private let cache: String
  private let sidecar: SidecarCalls
  private let cachePath: String
  private let nameQuery: String

  init(_ sidecar: SidecarCalls, cache: String, subscriber: String) {
    self.sidecar = sidecar
    self.cache = cache
    self.subscriber = subscriber
    cachePath = "/v1/caches/\(SidecarCalls.escaped(cache))"
    nameQuery = "name=\(SidecarCalls.escaped(subscriber))"
  }

  /// Throws if the sidecar has no such cache.
  func policy() async throws(LeaseholdError) -> JSONValue {
    try await sidecar.send("GET", cachePath)["policy"] ?? .null
  }

  func refs(of key: Bytes) async throws(LeaseholdError) -> [Bytes] {
    try await send("GET", toEntry: key)?.texts("refs").map { Bytes($0) } ?? []
  }

  func evict(_ key: Bytes) async throws(LeaseholdError) { _ = try await send("DELETE", toEntry: key) }

  func tell(_ stage: ListStage) async throws(LeaseholdError) {
    _ = try await sidecar.send("POST", "\(cachePath)/entries?\(stage.query)")
  }

  /// Nil if there is no such entry.
  private func send(_ method: String, toEntry key: Bytes) async throws(LeaseholdError) -> JSONValue? {
    do {
      return try await sidecar.send(method, "\(cachePath)/entries/?key64=\(Base64.text(of: key))")
    } catch {
      guard error.kind == .notFound else { throw error }
      return nil
    }
  }

  func poll(waitSeconds: Int64) async throws(LeaseholdError) -> [CacheEvent] {
    let options = [
      nameQuery, "cache=\(SidecarCalls.escaped(cache))", "kinds=evict", "inflight=\(Self.maxHeldEvents)",
      "ackwait=\(CacheState.acknowledgeWaitMilliseconds)ms", "limit=\(Self.eventsPerPoll)", "wait=\(waitSeconds)s",
    ]
    let answer = try await sidecar.send("GET", "/v1/events?" + options.joined(separator: "&"))
    return answer.list("events").compactMap { CacheEvent($0) }
  }

  func isDue(_ order: DeletionOrder) async throws(LeaseholdError) -> Bool {
    try await send([EventAnswer.working(order.sequence).line])[0].text("t") == "ok"
  }

  func answer(_ answers: [EventAnswer]) async throws(LeaseholdError) {
    if !answers.isEmpty { _ = try await send(EventAnswer.lines(of: answers)) }
  }

  /// Returns the sidecar's warnings.
  func report(_ space: DiskSpace, deletedBytes: Int) async throws(LeaseholdError) -> [String] {
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("op", "stat")
      writer.object("disk") { writer in
        writer.member("cache", cache)
        writer.member("free", space.freeBytes)
        writer.member("total", space.totalBytes)
        writer.member("deleted", deletedBytes)
      }
    }
    return try await send([String(decoding: writer.bytes, as: UTF8.self)])[0].texts("warnings")
  }

  /// Sends either hits or registrations. Returns the keys of the hits that came too late.
  func report(_ reports: [CacheState.Report], areHits: Bool) async throws(LeaseholdError) -> [Bytes] {
    var rest = reports[...]
    var refused: [Bytes] = []
    while !rest.isEmpty {
      var writer = JSONWriter()
      while writer.bytes.count < Self.fullBodyBytes, let report = rest.popFirst() {
        report.encodeLine(into: &writer)
      }
      let answer = try await sidecar.send("POST", cachePath + (areHits ? "/hits" : "/entries"), body: writer.bytes)
      refused += answer.texts("evicting").map { Bytes($0) }
    }
    return refused
  }

  /// Returns at least one reply. Each is `ok` or `stale`.
  private func send(_ lines: [String]) async throws(LeaseholdError) -> [JSONValue] {
    let body = Array(lines.joined(separator: "\n").utf8)
    let replies = try await sidecar.send("POST", "/v1/ack?\(nameQuery)", body: body).list("answers")
    guard !replies.isEmpty else { throw LeaseholdError(.unavailable, "the answer of /v1/ack is empty") }
    for reply in replies where reply.text("t") != "ok" {
      let message = reply.text("msg") ?? reply.jsonText
      switch reply.text("code") {
      case "stale": continue
      case "forbidden": throw LeaseholdError(.accessDenied, message)
      case "unavailable", "fenced": throw LeaseholdError(.unavailable, message)
      default: throw LeaseholdError(.invalidArgument, message)
      }
    }
    return replies
  }
}
