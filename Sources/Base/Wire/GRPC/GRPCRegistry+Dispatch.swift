import NIOCore

extension GRPCRegistry {
  /// The handler for a call that does not come from a server connection, such as one made by a gateway or a test. Nil
  /// if the path is not registered.
  package func handler(for call: any GRPCCall) -> (any GRPCHandler)? {
    switch route(call.path)?.implementation {
    case .streaming(let make): make(call)
    case .unary(let answer): UnaryHandler(call, answer)
    case nil: nil
    }
  }
}

/// Passes the single message of a unary call to its method.
private final class UnaryHandler: GRPCHandler {
  private let call: any GRPCCall
  private let answer: GRPCRegistry.UnaryAnswer
  private var received = false

  init(_ call: any GRPCCall, _ answer: @escaping GRPCRegistry.UnaryAnswer) {
    self.call = call
    self.answer = answer
  }

  func receive(_ message: ByteBuffer) {
    guard !received else { return }
    received = true
    answer(message, call)
  }

  func halfClosed() {
    if !received { call.finish(GRPCStatus(.internal, "the call ended without a request")) }
  }

  func cancelled() {}
}

extension GRPCCallSummary {
  /// The summary of a call that has not moved any messages.
  package init(_ code: GRPCCode, durationNanoseconds: Int64) {
    self.init(
      code: code, receivedMessages: 0, receivedBytes: 0, sentMessages: 0, sentBytes: 0,
      durationNanoseconds: durationNanoseconds)
  }
}
