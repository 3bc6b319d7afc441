import NIOCore

/// Decides which calls have to wait before their method sees them, and for how long.
package protocol GRPCCallGate: Sendable {
  /// Asked once for every call, so it must be cheap.
  func holds(_ call: any GRPCCall) -> Bool
  /// Runs `release` once, on any thread, when held calls may continue.
  func whenOpen(_ release: @escaping @Sendable () -> Void)
}

extension GRPCRegistry {
  /// The same methods behind a gate.
  package func behind(_ gate: some GRPCCallGate) -> GRPCRegistry {
    var gated = GRPCRegistry()
    for method in methods {
      switch route(method.path)?.implementation {
      case .unary(let answer)?:
        gated.unary(method.path) { message, call in
          guard gate.holds(call) else { return answer(message, call) }
          gate.whenOpen(on: call.eventLoop) { if !call.isOver { answer(message, call) } }
        }
      case .streaming(let make)?:
        gated.register(method.path, kind: method.kind) { call in
          guard gate.holds(call) else { return make(call) }
          let held = HeldStream(call)
          gate.whenOpen(on: call.eventLoop) { held.release(to: make) }
          return held
        }
      case nil: preconditionFailure("\(method.path) is listed, but has no implementation")
      }
    }
    return gated
  }
}

extension GRPCCallGate {
  /// Call it on `eventLoop`. `release` runs there in a later turn.
  fileprivate func whenOpen(on eventLoop: any EventLoop, _ release: @escaping () -> Void) {
    let bound = NIOLoopBound(release, eventLoop: eventLoop)
    whenOpen { eventLoop.execute { bound.value() } }
  }
}

/// Keeps the messages of a stream until its method may see them, and passes everything on after that.
private final class HeldStream: GRPCHandler {
  /// Enough for a client that resumes a hundred thousand watches at once.
  private static let maxHeldBytes = 16 << 20
  /// Counted for each message, so that empty ones have a limit too.
  private static let messageOverheadBytes = 64

  private enum State {
    case holding([ByteBuffer], isHalfClosed: Bool)
    case released(any GRPCHandler)
    case over
  }

  private let call: any GRPCCall
  private var state = State.holding([], isHalfClosed: false)
  private var heldBytes = 0

  init(_ call: any GRPCCall) { self.call = call }

  func release(to make: GRPCRegistry.MakeHandler) {
    guard case .holding(let messages, let isHalfClosed) = state, !call.isOver else { return }
    let handler = make(call)
    state = .released(handler)
    for message in messages where !call.isOver { handler.receive(message) }
    if isHalfClosed, !call.isOver { handler.halfClosed() }
  }

  func receive(_ message: ByteBuffer) {
    switch state {
    case .holding(var messages, let isHalfClosed):
      // This drops the second reference, so that the array grows in place.
      state = .over
      heldBytes += message.readableBytes + Self.messageOverheadBytes
      guard heldBytes <= Self.maxHeldBytes else {
        return call.finish(GRPCStatus(.unavailable, "too many messages while the server starts: try again"))
      }
      messages.append(message)
      state = .holding(messages, isHalfClosed: isHalfClosed)
    case .released(let handler): handler.receive(message)
    case .over: break
    }
  }

  func halfClosed() {
    switch state {
    case .holding(let messages, _): state = .holding(messages, isHalfClosed: true)
    case .released(let handler): handler.halfClosed()
    case .over: break
    }
  }

  func cancelled() {
    if case .released(let handler) = state { handler.cancelled() }
    state = .over
  }

  func writable() {
    if case .released(let handler) = state { handler.writable() }
  }
}
