import DeliveryCore
import Dispatch
import HostSupport
import SidecarCore
import Synchronization

/// Bounds a janitor's wait for the store. The questions that come before a deletion wait only briefly.
package final class StorePatience {
  package typealias Answer = Result<JanitorAnswer, IndexClient.Failure>
  /// Begins a request, and delivers its answer on any thread.
  package typealias Send = (_ deliver: @escaping @Sendable (Answer) -> Void) -> Void
  /// Runs several times a second during a long wait, and ends the wait if it throws.
  package typealias Meanwhile = () throws(IndexClient.Failure) -> Void

  private final class Reply: Sendable {
    let answer = Mutex(Answer.failure(.away("no answer in time")))
    let arrival = DispatchSemaphore(value: 0)
    let sentAt = monotonicMilliseconds()

    init(_ send: Send) {
      send { [self] delivered in
        answer.withLock { $0 = delivered }
        arrival.signal()
      }
    }
  }

  private static let sliceMilliseconds = 200
  /// A store that takes longer for a question before a deletion counts as unreachable for `slowMilliseconds`.
  package static let briefMilliseconds: Int64 = 1_000
  package static let slowMilliseconds: Int64 = 5_000
  /// A request that was sent ahead earlier than this is sent again: its answer may lack a hit.
  private static let freshMilliseconds: Int64 = 200

  private var ahead: (request: JanitorRequest, reply: Reply)?
  private var slowUntil = Int64.min
  /// Only the store knows the references, so a cache that has some waits for it.
  private var mayHaveReferences = true

  package init() {}

  /// Begins a request whose answer will be wanted next.
  package func sendAhead(_ request: JanitorRequest, send: Send) {
    // Only the store knows of a new reference, so that answer must not age.
    if isBrief(request), monotonicMilliseconds() >= slowUntil { ahead = (request, Reply(send)) }
  }

  private func takeReply(to request: JanitorRequest) -> Reply? {
    guard ahead?.request == request, let reply = ahead.take()?.reply else { return nil }
    return monotonicMilliseconds() - reply.sentAt <= Self.freshMilliseconds ? reply : nil
  }

  package func answer(to request: JanitorRequest, meanwhile: Meanwhile, send: Send) throws(IndexClient.Failure)
    -> JanitorAnswer
  {
    let isBrief = isBrief(request)
    if isBrief, monotonicMilliseconds() < slowUntil { throw .away("the store is slow") }
    let reply = takeReply(to: request) ?? Reply(send)
    let time = isBrief ? Self.briefMilliseconds : IndexClient.answerTimeout.nanoseconds / 1_000_000
    let end = monotonicMilliseconds() + time
    while reply.arrival.wait(timeout: .now() + .milliseconds(Self.sliceMilliseconds)) == .timedOut {
      guard monotonicMilliseconds() < end else {
        if isBrief { slowUntil = monotonicMilliseconds() + Self.slowMilliseconds }
        break
      }
      if !Self.precedesDeletion(request) { try meanwhile() }
    }
    let answer = try reply.answer.withLock { $0 }.get()
    if let stored = answer.standings, stored.source == .store {
      mayHaveReferences = stored.hasReferences || answer.policy.refs.readsFiles
    }
    return answer
  }

  private func isBrief(_ request: JanitorRequest) -> Bool {
    switch request {
    case .standings: !mayHaveReferences
    case .living(let keys): !keys.isEmpty
    default: false
    }
  }

  private static func precedesDeletion(_ request: JanitorRequest) -> Bool {
    switch request {
    case .standings, .living: true
    default: false
    }
  }
}
