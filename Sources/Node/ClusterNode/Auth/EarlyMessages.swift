import NIOCore
import Primitives
import Wire

/// Holds back the messages of a stream while its caller is unknown, because this member has yet to apply the log entry
/// that issued the token. Bound to the stream's event loop.
struct EarlyMessages {
  private enum State {
    case unasked
    case waiting([ByteBuffer])
    case known
  }

  private var state = State.unasked

  var isEmpty: Bool {
    if case .waiting(let messages) = state { messages.isEmpty } else { true }
  }

  /// Keeps the message while the caller is unknown; returns false when it may be handled now. Calls `resume` when the
  /// kept messages may be handled, or ends the stream if the read barrier fails.
  mutating func keep<Node: NodeHandle>(
    _ message: ByteBuffer, of stream: some SupervisedStream & Sendable, _ context: ServiceContext<Node>,
    resume: @escaping @Sendable () -> Void
  ) -> Bool {
    switch state {
    case .known: return false
    case .waiting(var messages):
      guard messages.count < Limits.maxEarlyMessages else {
        stream.end(EtcdErrors.tooManyRequests)
        return true
      }
      messages.append(message)
      state = .waiting(messages)
      return true
    case .unasked:
      guard context.caller(of: stream.call) == nil else {
        state = .known
        return false
      }
      state = .waiting([message])
      context.node.readBarrier(on: stream.call.eventLoop) { outcome in
        // The barrier may answer at once, while `state` is being changed.
        stream.call.eventLoop.execute {
          guard !stream.call.isOver else { return }
          if case .failure(let error) = outcome { stream.end(EtcdErrors.status(for: error)) } else { resume() }
        }
      }
      return true
    }
  }

  /// Returns the kept messages. Later messages are not kept.
  mutating func release() -> [ByteBuffer] {
    defer { state = .known }
    if case .waiting(let messages) = state { return messages }
    return []
  }
}
