import CommandSupport
import CoordinationCore
import Glibc
import LogStorage
import Synchronization

/// The signals of a wrapper. Before its command runs, they end its wait. After that, they go to the guard.
final class StopRequest: Sendable {
  private enum State {
    case waiting(onRequest: @Sendable () -> Void)
    case made(Signal)
    case relaying(@Sendable (Signal) -> Void)
  }

  private let state = Mutex(State.waiting {})
  private let hasCommand = !Invocation.wrappedWords.isEmpty
  let callerDescriptors: [Int32]

  /// From now on, signals do not end the process. Call this before the first connection.
  init() throws(CommandFailure) {
    callerDescriptors = hasCommand ? try InheritedDescriptors.list() : []
    let signals = try SignalPipe()
    // The thread lives as long as the process.
    _ = DedicatedThread(name: "signals") {
      var none = sigset_t()
      pthread_sigmask(SIG_SETMASK, &none, nil)
      while true {
        let numbers = signals.take(waitingMilliseconds: -1).map(\.number)
        for number in numbers where Self.isForCommand(number) { self.receive(number) }
      }
    }
  }

  /// SIGPIPE comes from the wrapper's own connections.
  static func isForCommand(_ number: Int32) -> Bool { number != SIGCHLD && number != SIGPIPE }

  private func receive(_ number: Int32) {
    // A script starts its background jobs with SIGINT ignored, and may still end a holder without a command by it.
    let endsHolding = !hasCommand && [SIGINT, SIGTERM].contains(number)
    state.withLock { state in
      switch state {
      case .relaying(let relay): relay(Signal(number))
      case .waiting(let onRequest) where endsHolding || SignalPipe.interruptions.contains(number):
        state = .made(Signal(number))
        onRequest()
      case .waiting, .made: break
      }
    }
  }

  /// Replaces the action for a request. It runs at once if the request has come already.
  func then(_ action: @escaping @Sendable () -> Void) {
    state.withLock { state in
      if case .made = state { action() } else { state = .waiting(onRequest: action) }
    }
  }

  /// Passes all further signals to `relay`, and the request if it has come already.
  func relay(to relay: @escaping @Sendable (Signal) -> Void) {
    state.withLock { state in
      if case .made(let signal) = state { relay(signal) }
      state = .relaying(relay)
    }
  }

  /// Nil if a request comes first.
  func interrupting<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value? {
    let work = Task { try await body() }
    then { work.cancel() }
    do { return try await work.value } catch is CancellationError { return nil }
  }

  /// How the wrapper ends if a request has ended its wait. systemd takes a death by SIGTERM for a clean stop, but not
  /// the exit code 143.
  var endOfWait: WrappedCommand.End { .signal(SignalPipe.interruptions.first ?? SIGTERM) }

  /// How the wrapper ends after its command. A calling shell stops its script only if Ctrl-C has killed the wrapper.
  func end(afterCode code: Int32) -> WrappedCommand.End {
    let cause = SignalPipe.interruptions.first { $0 == SIGINT || Signal($0).exitCode == code }
    return cause.map { .signal($0) } ?? .code(code)
  }
}
