import CacheSidecar
import DeliveryCore
import NIOCore
import Synchronization

/// Carries out the commands of one line connection, in order.
actor EventSession {
  enum Line: Sendable {
    case op(SubscriberOp)
    case empty
    case failure(OpFailure)
    /// The last error before the connection is closed.
    case fatal(OpFailure)
    /// The peer sends nothing more. Its subscription goes on.
    case end
  }

  /// The time between two attempts to subscribe while the store does not answer.
  private static let subscribeRetryDelay = Duration.milliseconds(250)

  private let hub: EventHub
  private let connection: UInt64
  private let caller: EventCaller
  private let answers = AnswerOrder()
  private var service: SubscriberService?
  private var cacheOfTemporaryJanitor: String?

  init(hub: EventHub, connection: UInt64, caller: EventCaller) {
    self.hub = hub
    self.caller = caller
    self.connection = connection
  }

  func writable() async { await service?.writable(connection) }

  func heartbeat() async { await service?.heartbeat(connection) }

  /// Runs until the connection is closed. Calls `done` for each line that has been processed.
  func run(_ lines: AsyncStream<Line>, _ outlet: StreamOutlet, done: @Sendable () -> Void) async {
    hub.leaderWatch.onLoss(connection) { outlet.close(after: EventMessage.noLeader.bytes) }
    defer { hub.leaderWatch.forget(connection) }
    for await line in lines {
      switch line {
      case .op(let op):
        await perform(op, outlet)
        done()
      case .empty: done()
      case .failure(let failure):
        answers.fill(answers.next(), .refused(failure.code, failure.message), outlet)
        done()
      case .fatal(let failure): outlet.close(after: EventMessage.refused(failure.code, failure.message).bytes)
      case .end: if service == nil { outlet.close(after: []) }
      }
    }
    await service?.detach(connection)
    if let service, let cache = cacheOfTemporaryJanitor { await hub.endTemporaryJanitor(service.name, of: cache) }
  }

  private func perform(_ op: SubscriberOp, _ outlet: StreamOutlet) async {
    let place = answers.next()
    if case .subscribe(let given) = op, service == nil {
      do throws(OpFailure) {
        let subscription = hub.checked(try caller.admit(given))
        let service = try await service(for: subscription, outlet)
        self.service = service
        cacheOfTemporaryJanitor = caller.cacheOfTemporaryJanitor(subscription)
        answers.fill(place, nil, outlet)
        await service.attach(connection, subscription, .stream, outlet)
      } catch {
        answers.fill(place, .refused(error.code, error.message), outlet)
      }
      return
    }
    guard let service else { return answers.fill(place, .refused(.nosub, "subscribe first: sub NAME"), outlet) }
    let admitted: SubscriberOp
    do throws(OpFailure) {
      try await hub.catchUp(through: op.lastSettled)
      admitted = try await caller.admit(op, of: service.name, at: hub)
    } catch {
      return answers.fill(place, .refused(error.code, error.message), outlet)
    }
    let answers = answers
    await service.perform(admitted, connection: connection) { answers.fill(place, $0, outlet) }
  }

  /// Tries again while the store does not answer, until the connection is closed. The subscriber waits for `hello`,
  /// and a program that only reads would wait for ever after a refusal.
  private func service(
    for subscription: Subscription, _ outlet: StreamOutlet
  ) async throws(OpFailure) -> SubscriberService {
    while true {
      do throws(OpFailure) {
        return try await hub.service(for: subscription)
      } catch {
        guard error.code == .unavailable, !outlet.isClosed else { throw error }
      }
      // This task is never cancelled. An interrupted wait would only lead to an earlier attempt.
      try? await Task.sleep(for: Self.subscribeRetryDelay)
    }
  }
}

/// Sends the answers on a connection in the order of its commands, so that a client can match them by counting. Events
/// may come between them.
private final class AnswerOrder: Sendable {
  private struct State {
    var given: UInt64 = 0
    var sent: UInt64 = 0
    var waiting: [UInt64: EventMessage?] = [:]
  }

  private let state = Mutex(State())

  func next() -> UInt64 {
    state.withLock { state in
      defer { state.given += 1 }
      return state.given
    }
  }

  /// Sends nothing if `message` is nil, but lets the next answers pass.
  func fill(_ place: UInt64, _ message: EventMessage?, _ outlet: StreamOutlet) {
    state.withLock { state in
      state.waiting[place] = .some(message)
      var bytes: [UInt8] = []
      while let message = state.waiting.removeValue(forKey: state.sent) {
        message?.encodeLines(into: &bytes)
        state.sent += 1
      }
      // Send under the lock, so that two calls cannot overtake each other on their way to the outlet.
      if !bytes.isEmpty {
        outlet.send(bytes)
        outlet.flush()
      }
    }
  }
}

extension EventMessage {
  static let noLeader = EventMessage.refused(.unavailable, LeaderWatch.reason)
}
