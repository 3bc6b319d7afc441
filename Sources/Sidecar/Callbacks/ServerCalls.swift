import LeaseholdCallbackCore
import LeaseholdClientCore
import NIOCore
import Wire

/// The requests to a cache's server.
struct ServerCalls: Sendable {
  /// It is room for a framework's error page.
  private static let maxAnswerBytes = 1 << 20
  /// Servers wait longer, so they do not close a connection that is about to be used.
  private static let idleMilliseconds: Int64 = 500

  private let events: WebClient
  private let listings: WebClient
  private let cacheHeader: (name: String, value: String)

  init(socketPath: String, cache: String) {
    var limits = WebClient.Limits()
    limits.answerTimeout = .seconds(BlobListing.partSeconds)
    listings = WebClient(.unix(path: socketPath), limits: limits)
    limits.answerTimeout = .seconds(CallQueue.callSeconds)
    limits.maxAnswerBytes = Self.maxAnswerBytes
    limits.idleTimeout = .milliseconds(Self.idleMilliseconds)
    limits.maxConnections = CallbackLane.allCases.count * CallQueue.callsAtOnce
    events = WebClient(.unix(path: socketPath), limits: limits)
    cacheHeader = ("Leasehold-Cache", cache)
  }

  /// It is sent only once, because a second try needs a new confirmation.
  func make(_ call: ServerCall) async -> CallOutcome {
    do {
      let answer = try await events.send(
        "POST", call.callPath, headers: [("Content-Type", "application/json")], body: ByteBuffer(bytes: call.callBody),
        isIdempotent: false)
      return .answered(status: answer.status)
    } catch {
      switch error {
      case .unreachable(let reason, _): return .refused(reason: reason)
      case .unanswered: return .unanswered
      case .interrupted, .malformed, .tooLong, .cancelled: return .broken(reason: error.description)
      }
    }
  }

  /// `take` returns whether to read on.
  func list(take: @Sendable (WebAnswer) async -> Bool) async -> BlobListing.Ending {
    do {
      try await listings.download("/blobs", headers: [cacheHeader], take: take)
      return .complete
    } catch {
      if case .unreachable = error { return .notBegun }
      return .broken(reason: error.description)
    }
  }
}
