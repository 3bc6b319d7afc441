import Dispatch
import Glibc

/// Receives a signal of this process.
struct SignalSource: Sendable {
  // Dispatch sources are thread-safe, but not declared as such.
  private nonisolated(unsafe) let source: any DispatchSourceSignal

  /// Returns once the handler is registered. Call this before connections are accepted: it needs a file descriptor, and
  /// many connections could take the last one.
  init(_ number: Int32, _ handler: @escaping @Sendable () -> Void) async {
    signal(number, SIG_IGN)
    let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
    source.setEventHandler { handler() }
    await withCheckedContinuation { registered in
      source.setRegistrationHandler { registered.resume() }
      source.resume()
    }
    self.source = source
  }

  func cancel() { source.cancel() }
}
