import Glibc
import LogStorage
import Synchronization

/// Reports unreadable pages of the memory map. If the disk cannot serve a read, or the file was truncated, the kernel
/// sends SIGBUS; a damaged page can lead LMDB to an unmapped address (SIGSEGV). In both cases the process cannot
/// continue: it writes one line for the operator, then dies of the signal as it would without this handler.
///
/// Threads register while they access the map; signals of other threads are not reported. A thread's slot is derived
/// from its identity. If two threads share a slot, at most the message is lost.
enum FaultGuard {
  private struct Place: ~Copyable {
    let thread = Atomic<UInt>(0)
    let message = Atomic<UInt>(0)
  }

  private static let placeCount = 1_024

  private nonisolated(unsafe) static let places: UnsafeMutablePointer<Place> = {
    let places = UnsafeMutablePointer<Place>.allocate(capacity: placeCount)
    for index in 0..<placeCount { (places + index).initialize(to: Place()) }
    return places
  }()

  /// Installs the handlers, once per process.
  static func install() { _ = previousActions }

  private static let previousActions: (bus: sigaction, segmentation: sigaction) = {
    _ = places
    var action = sigaction()
    action.__sigaction_handler.sa_sigaction = { signal, _, _ in handle(signal) }
    action.sa_flags = SA_SIGINFO | Int32(bitPattern: UInt32(SA_ONSTACK))
    var previous = (bus: sigaction(), segmentation: sigaction())
    sigaction(SIGBUS, &action, &previous.bus)
    sigaction(SIGSEGV, &action, &previous.segmentation)
    return previous
  }()

  /// Runs `body`, which accesses the environment of `message`.
  @inline(__always)
  static func inside<R, E: Error>(_ message: FaultMessage, _ body: () throws(E) -> R) throws(E) -> R {
    let thread = UInt(bitPattern: Int(pthread_self()))
    let place = places + index(of: thread)
    let outer = (place.pointee.thread.load(ordering: .relaxed), place.pointee.message.load(ordering: .relaxed))
    place.pointee.message.store(UInt(bitPattern: message.text), ordering: .relaxed)
    place.pointee.thread.store(thread, ordering: .relaxed)
    defer {
      place.pointee.thread.store(outer.0, ordering: .relaxed)
      place.pointee.message.store(outer.1, ordering: .relaxed)
      withExtendedLifetime(message) {}
    }
    return try body()
  }

  @inline(__always)
  private static func index(of thread: UInt) -> Int {
    // Thread descriptors are pages apart.
    Int(((thread >> 12) &* 0x9e37_79b9_7f4a_7c15) >> 54)
  }

  /// Does only what a signal handler may do: no allocation, no lock. Returning repeats the access with the previous
  /// handler installed, which ends the process.
  private static func handle(_ signal: Int32) {
    let thread = UInt(bitPattern: Int(pthread_self()))
    let place = places + index(of: thread)
    if place.pointee.thread.load(ordering: .relaxed) == thread {
      FaultMessage.write(UnsafeRawPointer(bitPattern: place.pointee.message.load(ordering: .relaxed)))
    }
    var previous = signal == SIGBUS ? previousActions.bus : previousActions.segmentation
    sigaction(signal, &previous, nil)
  }
}

/// The operator's message, a zero-terminated text that a signal handler can write.
final class FaultMessage: Sendable {
  nonisolated(unsafe) let text: UnsafePointer<CChar>

  init(path: String) {
    let reason = "a database page is unreadable or invalid"
    text = UnsafePointer(strdup("leasehold stops: \(StorageError.corruptState(file: path, reason: reason))\n")!)
  }

  deinit { free(UnsafeMutablePointer(mutating: text)) }

  /// - Parameter text: a message's text, or nil.
  static func write(_ text: UnsafeRawPointer?) {
    guard let text else { return }
    let count = strlen(text.assumingMemoryBound(to: CChar.self))
    // A failure cannot be reported any further.
    _ = Glibc.write(STDERR_FILENO, text, count)
  }
}
