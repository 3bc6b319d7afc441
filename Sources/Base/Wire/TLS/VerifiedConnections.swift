import Logging
import NIOCore
import NIOPosix
import Synchronization

/// The open connections whose peer has shown a certificate, in either direction. When the trusted certificates change,
/// all of them are judged again, and those that are not trusted any more are closed.
final class VerifiedConnections: Sendable {
  struct Guest: Sendable {
    var channel: any Channel
    var question: TrustQuestion
    var check: TrustCheck
    /// The role of the peer, for the log.
    var role: String
  }

  private struct State {
    /// Counts changes of trust.
    var round = 0
    var guests: [ObjectIdentifier: Guest] = [:]
  }

  private let state = Mutex(State())

  /// Read this before judging a peer, and pass it to `add`.
  var round: Int { state.withLock { $0.round } }

  var count: Int { state.withLock { $0.guests.count } }

  /// Remembers a connection until it closes. If the trust has changed since its handshake was judged, it is judged
  /// again at once, so that no change is missed.
  func add(_ guest: Guest, judgedIn round: Int, threadPool: NIOThreadPool, logger: Logger) {
    let key = ObjectIdentifier(guest.channel)
    let isCurrent = state.withLock { state in
      state.guests[key] = guest
      return state.round == round
    }
    guest.channel.closeFuture.whenComplete { [self] _ in
      state.withLock { state in _ = state.guests.removeValue(forKey: key) }
    }
    if !isCurrent { Self.review(guest, threadPool, logger) }
  }

  /// Call this after the change: from then on certificates are judged by the new rules.
  func judgeAgain(threadPool: NIOThreadPool, logger: Logger) {
    let guests = state.withLock { state in
      state.round += 1
      return Array(state.guests.values)
    }
    for guest in guests { Self.review(guest, threadPool, logger) }
  }

  private static func review(_ guest: Guest, _ threadPool: NIOThreadPool, _ logger: Logger) {
    threadPool.submit { state in
      guard case .active = state else { return }
      var question = guest.question
      question.occasion = .review
      guard case .failure(let reason) = guest.check(question) else { return }
      logger.warning(
        "connection closed: the \(guest.role)'s certificate is no longer trusted",
        metadata: ["peer": "\(question.address ?? "?")", "reason": "\(reason)"])
      guest.channel.close(promise: nil)
    }
  }
}
