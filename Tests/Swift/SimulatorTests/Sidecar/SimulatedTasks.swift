import Glibc

/// Runs the tasks of one simulated process on the world's thread, in an order that the seed decides.
///
/// Swift's runtime hands every job for its thread pool to a hook, if there is one. Jobs that become ready inside
/// `enter` stay here. All others go to the pool, so other tests of the process are not affected.
final class SimulatedTasks {
  private typealias Enqueue = @convention(thin) (UnownedJob) -> Void
  private typealias Hook = @convention(thin) (UnownedJob, Enqueue) -> Void

  /// The thread's current `SimulatedTasks`.
  private static let current: pthread_key_t = {
    var key = pthread_key_t()
    pthread_key_create(&key, nil)
    return key
  }()

  private static let installation: Void = {
    guard let hook = dlsym(dlopen(nil, RTLD_LAZY), "swift_task_enqueueGlobal_hook") else {
      preconditionFailure("this Swift runtime has no hook for jobs")
    }
    hook.assumingMemoryBound(to: Hook?.self).pointee = { job, enqueue in
      guard let tasks = pthread_getspecific(SimulatedTasks.current) else { return enqueue(job) }
      Unmanaged<SimulatedTasks>.fromOpaque(tasks).takeUnretainedValue().jobs.append(job)
    }
  }()

  /// The runtime's name for its pool. A job that runs on it need not switch to reach code without an actor.
  private static let pool = unsafeBitCast((0, 0), to: UnownedSerialExecutor.self)

  private var jobs: [UnownedJob] = []

  init() { Self.installation }

  var hasJobs: Bool { !jobs.isEmpty }

  /// Tasks that `body` starts or resumes belong to this process.
  func enter(_ body: () -> Void) {
    let outer = pthread_getspecific(Self.current)
    pthread_setspecific(Self.current, Unmanaged.passUnretained(self).toOpaque())
    body()
    pthread_setspecific(Self.current, outer)
  }

  /// Runs one of the jobs that are ready.
  func runJob(_ number: UInt64) {
    let job = jobs.remove(at: Int(number % UInt64(jobs.count)))
    enter { job.runSynchronously(on: Self.pool) }
  }
}
