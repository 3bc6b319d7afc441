import NIOCore

extension GRPCRegistry {
  /// The same methods, of which `refusal` may refuse a call before its method sees it.
  package func refusing(_ refusal: @escaping @Sendable (any GRPCCall) -> GRPCStatus?) -> GRPCRegistry {
    var guarded = GRPCRegistry()
    for method in methods {
      switch route(method.path)?.implementation {
      case .unary(let answer)?:
        guarded.unary(method.path) { message, call in
          if let status = refusal(call) { call.finish(status) } else { answer(message, call) }
        }
      case .streaming(let make)?:
        guarded.register(method.path, kind: method.kind) { call in
          refusal(call).map { GRPCRefusal(call, $0) } ?? make(call)
        }
      case nil: preconditionFailure("\(method.path) is listed, but has no implementation")
      }
    }
    return guarded
  }
}

/// Ends a streaming call at once, and ignores its messages.
package final class GRPCRefusal: GRPCHandler {
  package init(_ call: any GRPCCall, _ status: GRPCStatus) { call.finish(status) }

  package func receive(_ message: ByteBuffer) {}
  package func halfClosed() {}
  package func cancelled() {}
}
