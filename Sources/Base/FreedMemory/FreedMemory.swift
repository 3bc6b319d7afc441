import Dispatch
import Glibc

/// Gives the memory of a burst back to the system.
///
/// With mimalloc, each thread owns the memory that it has allocated. Only that thread notices what others have freed, and it
/// returns a free range only when it next allocates beside it. A thread without work never does, so it has to be told.
package enum FreedMemory {
  /// Further threads of a pool end after a few seconds without work, which has the same effect.
  private static let maxPoolThreads = 8
  /// Keeps a thread of the pool busy, so that the next job goes to another one.
  private static let pauseMicroseconds: UInt32 = 2_000

  /// For the memory that the calling thread has allocated. It takes a few milliseconds.
  package static func giveBack() { Mimalloc.linked?.giveBack() }

  /// The same for the threads that run Swift's tasks. It does not wait for them.
  package static func giveBackOfTasks() {
    for pool in [DispatchQueue.global(qos: .default), .global(qos: .utility)] {
      for _ in 0..<min(sysconf(Int32(_SC_NPROCESSORS_ONLN)), maxPoolThreads) {
        pool.async {
          giveBack()
          usleep(pauseMicroseconds)
        }
      }
    }
  }
}

/// Other allocators need none of these calls.
private struct Mimalloc: Sendable {
  private typealias Call = @convention(c) () -> Void

  /// This version returns free ranges on request only if their thread has ended. 3.x allows no allocation after that.
  private static let versionThatNeedsEnd: Int32 = 209

  private let version: Int32
  private let collect: @convention(c) (_ force: Bool) -> Void
  private let endThread: Call
  private let beginThread: Call

  static let linked: Mimalloc? = {
    guard let version = dlsym(nil, "mi_version"), let collect = dlsym(nil, "mi_collect") else { return nil }
    guard let end = dlsym(nil, "mi_thread_done"), let begin = dlsym(nil, "mi_thread_init") else { return nil }
    return Mimalloc(
      version: unsafeBitCast(version, to: (@convention(c) () -> Int32).self)(),
      collect: unsafeBitCast(collect, to: (@convention(c) (Bool) -> Void).self),
      endThread: unsafeBitCast(end, to: Call.self), beginThread: unsafeBitCast(begin, to: Call.self))
  }()

  func giveBack() {
    if version == Self.versionThatNeedsEnd {
      endThread()
      beginThread()
    }
    collect(true)
  }
}
