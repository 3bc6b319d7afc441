import Dispatch
import Glibc
import Synchronization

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
  package static func giveBack() {
    Mimalloc.linked?.giveBackOfThread()
    Mimalloc.linked?.giveBackUnowned()
  }

  /// The same for the threads that run Swift's tasks. It does not wait for them.
  package static func giveBackOfTasks() {
    let jobs = DispatchGroup()
    for pool in [DispatchQueue.global(qos: .default), .global(qos: .utility)] {
      for _ in 0..<min(sysconf(Int32(_SC_NPROCESSORS_ONLN)), maxPoolThreads) {
        pool.async(group: jobs) {
          Mimalloc.linked?.giveBackOfThread()
          usleep(pauseMicroseconds)
        }
      }
    }
    jobs.notify(queue: .global(qos: .utility)) { Mimalloc.linked?.giveBackUnowned() }
  }
}

/// Other allocators need none of these calls.
private struct Mimalloc: Sendable {
  private typealias Call = @convention(c) () -> Void

  /// This version returns free ranges on request only if their thread has ended. 3.x allows no allocation after that.
  private static let versionThatNeedsEnd: Int32 = 209
  /// That version's `abandoned_page_decommit`: a thread returns all its free ranges when it ends.
  private static let returnAtEndOption: Int32 = 12
  /// Held while a thread's memory has no owner.
  private static let turn = Mutex(())

  private let version: Int32
  private let collect: @convention(c) (_ force: Bool) -> Void
  private let endThread: Call
  private let beginThread: Call
  private let enable: @convention(c) (_ option: Int32) -> Void
  private let allocate: @convention(c) (_ bytes: Int) -> UnsafeMutableRawPointer?

  static let linked: Mimalloc? = {
    guard let version = dlsym(nil, "mi_version"), let collect = dlsym(nil, "mi_collect") else { return nil }
    guard let end = dlsym(nil, "mi_thread_done"), let begin = dlsym(nil, "mi_thread_init") else { return nil }
    guard let enable = dlsym(nil, "mi_option_enable"), let allocate = dlsym(nil, "malloc") else { return nil }
    return Mimalloc(
      version: unsafeBitCast(version, to: (@convention(c) () -> Int32).self)(),
      collect: unsafeBitCast(collect, to: (@convention(c) (Bool) -> Void).self),
      endThread: unsafeBitCast(end, to: Call.self), beginThread: unsafeBitCast(begin, to: Call.self),
      enable: unsafeBitCast(enable, to: (@convention(c) (Int32) -> Void).self),
      allocate: unsafeBitCast(allocate, to: (@convention(c) (Int) -> UnsafeMutableRawPointer?).self))
  }()

  func giveBackOfThread() {
    guard version == Self.versionThatNeedsEnd else { return collect(true) }
    Self.turn.withLock { _ in
      enable(Self.returnAtEndOption)
      endThread()
      beginThread()
      // The memory of an ended thread goes to the next thread that needs a page, so this thread allocates at once. If
      // threads swapped their memory, the memory of each would grow in turn to the size that the busiest one needs.
      free(allocate(1))
    }
  }

  /// For the memory that is entirely free, and that of threads that have ended.
  func giveBackUnowned() {
    // On a thread that has not allocated yet, `collect` does nothing.
    beginThread()
    collect(true)
  }
}
