import EtcdAPI
import NIOCore
import StateMachine
import SwiftProtobuf
import Wire

/// One unary call that has not been answered yet. Bound to the call's event loop. It crosses threads only inside
/// completions that run on that loop.
struct UnaryCall: @unchecked Sendable {
  private let call: any GRPCCall
  /// Size of the request as received.
  let requestBytes: Int
  /// Set before the method is called.
  var caller = Caller.anyone
  /// Receives the refusals of this call; nil while authentication is disabled.
  var audit: (@Sendable (_ method: String, Caller, GRPCStatus) -> Void)?

  init(_ call: any GRPCCall, requestBytes: Int) {
    self.call = call
    self.requestBytes = requestBytes
  }

  /// See `ServiceContext.caller(of:)`.
  func caller(in context: ServiceContext<some NodeHandle>) -> Caller? { context.caller(of: call) }

  var eventLoop: any EventLoop { call.eventLoop }

  /// The client has disconnected, so no more work should be done for the call.
  var isOver: Bool { call.isOver }

  func succeed(_ answer: ByteBuffer) { call.reply(answer) }

  /// Responds with a message that is generated while the client takes it.
  func succeed(_ answer: any GRPCMessageSource) { call.reply(answer) }

  func fail(_ status: GRPCStatus) {
    audit?(call.path, caller, status)
    call.finish(status)
  }
}

/// The outstanding response to one unary call, as a generated message.
struct UnaryReply<Response: Message>: Sendable {
  let call: UnaryCall

  func succeed(_ response: Response) { call.succeed(response.wireBuffer) }

  func fail(_ status: GRPCStatus) { call.fail(status) }

  /// Responds with the result of `body`, or fails with the status that it throws.
  func answer(_ body: () throws(GRPCStatus) -> Response) {
    do throws(GRPCStatus) {
      succeed(try body())
    } catch {
      fail(error)
    }
  }
}

extension GRPCRegistry {
  /// Registers a unary method. Calls that this member cannot serve are refused; the others go to `serve`, which throws
  /// if the request cannot be decoded.
  /// - Parameters:
  ///   - onLearners: whether a learner serves the method, or some of its requests.
  ///   - access: what the caller must be before `serve` is called, while authentication is enabled. With `.open`, the
  ///     request itself must be authorized in `serve` or when it is applied.
  mutating func serve<Failure: Error>(
    _ path: String, _ context: ServiceContext<some NodeHandle>, onLearners: Bool = false, access: Access = .root,
    _ serve: @escaping @Sendable (ByteBuffer, UnaryCall) throws(Failure) -> Void
  ) {
    @Sendable func answer(_ message: ByteBuffer, _ call: UnaryCall) {
      do {
        try serve(message, call)
      } catch {
        call.fail(EtcdErrors.undecodable(error, streaming: false))
      }
    }
    unary(path) { message, call in
      if let refusal = context.refusal(of: call, onLearners: onLearners) {
        call.finish(refusal)
        return
      }
      let unary = UnaryCall(call, requestBytes: message.readableBytes)
      guard context.node.auth.isEnabled else { return answer(message, unary) }
      var watched = unary
      watched.audit = context.audit
      context.identify(watched) { identified in
        do throws(GRPCStatus) {
          try context.authorize(identified.caller, access)
        } catch {
          return identified.fail(error)
        }
        answer(message, identified)
      }
    }
  }

  /// Registers a unary method that uses generated messages.
  mutating func serve<Request: Message, Response: Message>(
    _ path: String, _ context: ServiceContext<some NodeHandle>, onLearners: Bool = false, access: Access = .root,
    _ serve: @escaping @Sendable (Request, UnaryReply<Response>) -> Void
  ) {
    self.serve(path, context, onLearners: onLearners, access: access) { message, call in
      serve(try Request(wire: message), UnaryReply(call: call))
    }
  }
}

extension ServiceContext {
  /// Proposes one command and responds with its result, encoded by `encode`. `encode` should capture nothing, because
  /// it receives everything that it needs.
  func propose(
    _ command: Command, _ call: UnaryCall, _ encode: @escaping @Sendable (ServiceContext, CommandResult) -> ByteBuffer
  ) {
    guard node.auth.isEnabled else { return propose(authored: command, call, encode) }
    authored([command], call) { self.propose(authored: $0[0], call, encode) }
  }

  private func propose(
    authored command: Command, _ call: UnaryCall,
    _ encode: @escaping @Sendable (ServiceContext, CommandResult) -> ByteBuffer
  ) {
    node.propose([command], on: call.eventLoop) { outcome in
      switch outcome {
      case .failure(let error):
        self.metrics.proposalsFailed.add()
        call.fail(EtcdErrors.status(for: error))
      case .success(let results):
        guard let result = results.first else { preconditionFailure("a command came back without a result") }
        if case .refused(let error) = result {
          call.fail(EtcdErrors.status(for: error))
        } else {
          call.succeed(encode(self, result))
        }
      }
    }
  }

  /// Proposes one command and responds with a generated message.
  func propose<Response>(
    _ command: Command, _ reply: UnaryReply<Response>, _ respond: @escaping @Sendable (CommandResult) -> Response
  ) {
    propose(command, reply.call) { _, result in respond(result).wireBuffer }
  }

  /// Calls `serve` when the applied state includes everything acknowledged so far, with the caller identified by that
  /// state. Does nothing if the client has disconnected.
  func afterBarrier(_ call: UnaryCall, _ serve: @escaping @Sendable (UnaryCall) -> Void) {
    node.readBarrier(on: call.eventLoop) { outcome in
      guard !call.isOver else { return }
      if case .failure(let error) = outcome {
        call.fail(EtcdErrors.status(for: error))
      } else {
        serve(self.identifiedAnew(call))
      }
    }
  }

  /// Responds with the result of `respond` when the applied state includes everything acknowledged so far.
  /// - Parameter access: is checked again, by that state.
  func afterBarrier<Response>(
    _ reply: UnaryReply<Response>, access: Access = .open,
    _ respond: @escaping @Sendable (Caller) throws(GRPCStatus) -> Response
  ) {
    afterBarrier(reply.call) { call in
      UnaryReply(call: call).answer { () throws(GRPCStatus) in
        try self.authorize(call.caller, access)
        return try respond(call.caller)
      }
    }
  }
}
