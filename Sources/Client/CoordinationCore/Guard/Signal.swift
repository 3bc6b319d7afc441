/// A signal, with its number on Linux.
package struct Signal: Hashable, Sendable {
  package static let hangup = Signal(1)
  package static let interrupt = Signal(2)
  package static let quit = Signal(3)
  package static let kill = Signal(9)
  package static let alarm = Signal(14)
  package static let terminate = Signal(15)
  package static let resume = Signal(18)
  /// The requests to stop. SIGHUP is not among them, because it asks a server to reload.
  package static let requests: Set<Signal> = [.interrupt, .quit, .terminate]

  package let number: Int32

  package init(_ number: Int32) { self.number = number }

  /// What a shell reports of a process that has died of this signal.
  package var exitCode: Int32 { 128 + number }
}
