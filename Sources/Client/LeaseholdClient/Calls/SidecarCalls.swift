import Glibc
import LeaseholdClientCore
import NIOCore
import Primitives
import Synchronization
import TextFormats
import Wire

/// Calls the HTTP API of one member at a time. Every call of this library may be sent twice.
final class SidecarCalls: Sendable {
  /// How long a call asks the sidecar to wait for news. It is short, so that a member that hangs is soon noticed.
  static let waitSeconds: Int64 = 5
  static let retryPauses = Backoff(firstMilliseconds: 50, longestMilliseconds: 1_000)
  /// Further calls to a member wait for their turn.
  static let maxConnections = 32
  private static let answerSeconds = waitSeconds + 7
  private static let connectSeconds: Int64 = 3
  /// The bound of a call to one member, including the wait for its turn.
  private static let callSeconds = connectSeconds + answerSeconds

  private let address: SidecarAddress
  private let clients: [WebClient]
  private let current = Atomic(0)

  init(_ address: SidecarAddress) {
    var limits = WebClient.Limits()
    limits.connectTimeout = .seconds(Self.connectSeconds)
    limits.answerTimeout = .seconds(Self.answerSeconds)
    limits.maxConnections = Self.maxConnections
    self.address = address
    clients = address.members.map { WebClient($0.server, tls: $0.tls, limits: limits) }
  }

  static func escaped(_ name: String) -> String { PercentEncoding.encoded(name.utf8) }

  /// Returns the JSON of a successful answer, or `null` for an empty one. Tries each member at most once.
  @discardableResult
  func send(
    _ method: String, _ target: String, body: [UInt8] = [], idempotencyKey: String? = nil
  ) async throws(LeaseholdError) -> JSONValue {
    var headers = [(name: "accept", value: "application/json")]
    if let token = address.token { headers.append(("authorization", "Bearer \(token)")) }
    if let idempotencyKey { headers.append(("idempotency-key", idempotencyKey)) }
    var place = current.load(ordering: .relaxed)
    var failures: [LeaseholdError] = []
    while failures.count < clients.count {
      do throws(LeaseholdError) {
        return try await send(method, target, headers, ByteBuffer(bytes: body), to: place)
      } catch {
        guard error.kind == .unavailable || error.kind == .accessDenied else { throw error }
        failures.append(error)
        let next = (place + 1) % clients.count
        _ = current.compareExchange(expected: place, desired: next, ordering: .relaxed)
        place = next
      }
    }
    throw failures.first { $0.kind == .accessDenied } ?? failures[0]
  }

  private func send(
    _ method: String, _ target: String, _ headers: [(name: String, value: String)], _ body: ByteBuffer, to place: Int
  ) async throws(LeaseholdError) -> JSONValue {
    let member = address.members[place].name
    let answer: WebAnswer
    do {
      answer = try await exchange(method, target, headers, body, with: clients[place]).get()
    } catch {
      if case .cancelled = error, !Task.isCancelled {
        throw LeaseholdError(.unavailable, "\(member): no answer within \(Self.callSeconds) s")
      }
      throw LeaseholdError(Self.kind(of: error), "\(member): \(error)")
    }
    if answer.status == 204 { return .null }
    let value = try? JSONValue(parsing: answer.body.readableBytesView, maxBytes: Limits.maxHTTPBodyBytes)
    if let value, (200..<300).contains(answer.status) { return value }
    let kind = Self.kind(ofStatus: answer.status)
    if let detail = value?.text("detail"), value?.integer("status") != nil {
      throw LeaseholdError(kind, "\(member): \(detail)")
    }
    // Some proxies answer 404 while their backend is down.
    throw LeaseholdError(
      kind == .notFound ? .unavailable : kind,
      "\(member): the answer has the status \(answer.status), and does not come from the API of a sidecar")
  }

  private func exchange(
    _ method: String, _ target: String, _ headers: [(name: String, value: String)], _ body: ByteBuffer,
    with client: WebClient
  ) async -> Result<WebAnswer, WebFailure> {
    await cancelling(after: .seconds(Self.callSeconds)) {
      do throws(WebFailure) {
        return .success(try await client.send(method, target, headers: headers, body: body, isIdempotent: true))
      } catch {
        return .failure(error)
      }
    }
  }

  private static func kind(of failure: WebFailure) -> LeaseholdError.Kind {
    switch failure {
    case .cancelled: .taskCancelled
    case .unreachable(_, let number) where number == EACCES: .accessDenied
    case .interrupted(let reason) where reason.contains("certificate"): .accessDenied
    default: .unavailable
    }
  }

  private static func kind(ofStatus status: Int) -> LeaseholdError.Kind {
    switch status {
    case 400, 413, 414: .invalidArgument
    case 401, 403: .accessDenied
    case 404: .notFound
    case 409: .conflict
    default: .unavailable
    }
  }
}
