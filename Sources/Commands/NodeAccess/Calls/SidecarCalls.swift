import CommandSupport
import Coordination
import FoundationEssentials
import HostSupport
import NIOHTTP1
import NodeChoice
import Primitives
import TextFormats

/// A sidecar's API, for commands that go on while the sidecar or its store is away.
package struct SidecarCalls: Sendable {
  package struct Request: Sendable {
    package var method: HTTPMethod
    package var path: String
    package var body: [UInt8] = []
    package var headers: [(name: String, value: String)] = []
    /// How long the sidecar may hold the answer back.
    var wait = Duration.zero

    package init(_ method: HTTPMethod, _ path: String, fields: [String: String] = [:]) {
      self.method = method
      self.path = path
      guard !fields.isEmpty else { return }
      body = Array(JSONValue.object(fields.map { JSONMember($0.key, .text($0.value)) }).jsonText.utf8)
    }

    /// A GET that returns at a change, or after `wait`.
    package init(waitingAt path: String, query: [String] = [], for wait: Duration = SidecarCalls.longestWait) {
      self.init(.GET, "\(path)?" + (query + ["wait=\(wait.settingText)"]).joined(separator: "&"))
      self.wait = wait
    }
  }

  /// How long a command that asks one question waits for the answer.
  package static let patience = Duration.seconds(10)
  /// Below the timeouts of proxies.
  static let longestWait = Duration.seconds(30)
  package static let retryPause = Duration.milliseconds(250)

  /// For messages.
  package let shown: String
  let send: @Sendable (Request) async throws -> SidecarClient.Answer

  package init(shown: String, send: @escaping @Sendable (Request) async throws -> SidecarClient.Answer) {
    self.shown = shown
    self.send = send
  }

  /// `ROOT/ID`, with the ID as one segment.
  package static func path(_ root: String, _ id: String) -> String { "\(root)/\(PercentEncoding.encoded(id.utf8))" }

  /// Makes one attempt. Throws `CommandFailure` with the code `unavailable` if another one may succeed. Other refusals
  /// are answers.
  package func once(_ request: Request, _ notice: OutageNotice? = nil) async throws -> SidecarClient.Answer {
    let silence = "the sidecar at \(shown) does not answer, or its store has no leader"
    let complaint = Task {
      try await Task.sleep(for: request.wait + OutageNotice.silence)
      notice?.fail(silence)
    }
    defer { complaint.cancel() }
    let outcome: Result<SidecarClient.Answer, any Error>? = await within(request.wait + Self.patience) {
      do { return .success(try await send(request)) } catch { return .failure(error) }
    }
    try Task.checkCancellation()
    guard let answer = try outcome?.get() else { throw CommandFailure(silence, code: .unavailable) }
    return answer.status == 503 ? try SidecarClient.checked(answer) : answer
  }

  /// Repeats the request until it has an answer, or until `end`.
  package func persistently(
    _ request: Request, until end: ContinuousClock.Instant?, _ notice: OutageNotice
  ) async throws -> SidecarClient.Answer {
    let answer = try await Self.retrying(until: end, notice) { try await once(request, notice) }
    notice.succeed()
    return answer
  }

  package static func retrying<Value>(
    until end: ContinuousClock.Instant?, _ notice: OutageNotice, _ attempt: () async throws -> Value
  ) async throws -> Value {
    while true {
      do { return try await attempt() } catch let failure as CommandFailure {
        let hasTime = end.map { .now < $0 } ?? true
        guard failure.code == .unavailable, hasTime else { throw failure }
        notice.fail(failure.description)
      }
      try await Task.sleep(for: retryPause.jittered)
    }
  }
}

extension SidecarCalls {
  package init(_ client: SidecarClient) {
    self.init(shown: client.shown) { try await client.send($0.method, $0.path, body: $0.body, headers: $0.headers) }
  }

  /// The sidecar of `pipeline` and `confirm`.
  package static func find(
    _ options: APIOptions, until end: ContinuousClock.Instant?, _ notice: OutageNotice
  ) async throws -> SidecarCalls {
    try await retrying(until: end, notice) {
      let search = NodeSearch(options.question(.pipeline), cache: try? CacheOptions.name(nil))
      return try await reach(search, options, notice)
    }
  }

  /// Throws unless a node that was not named answers, because a command stays with its node.
  package static func reach(_ search: NodeSearch, _ options: APIOptions, _ notice: OutageNotice) async throws
    -> SidecarCalls
  {
    try search.refuseRivalAPI()
    var client = try options.client(of: search)
    if search.choice.isNamed { return SidecarCalls(client) }
    if search.node.place == .watch, let watch = try LocalWatch.find(cache: try? CacheOptions.name(nil)) {
      SidecarClient.warnOnce("no node runs here, so this uses your watch of \(watch.cache), which only you can reach")
      return SidecarCalls(client)
    }
    _ = try await SidecarCalls(client).once(Request(.GET, "/v1/subscribers"), notice)
    if search.facts.service != nil, search.node.folder != nil {
      // Other commands may have chosen the service, or wait for it.
      SidecarClient.warnOnce(
        "the package's service does not answer, so this uses the node at \(client.shown): to choose, set LEASEHOLD_API")
    } else {
      search.announce()
    }
    // The advice is about the nodes that were down at the start, and would mislead in a later outage.
    client.advice = nil
    return SidecarCalls(client)
  }
}

extension Duration {
  var wholeMilliseconds: Int64 { Int64(self / .milliseconds(1)) }

  /// As settings and the API take it.
  package var settingText: String { DurationText.text(milliseconds: wholeMilliseconds) }
}
