import Dispatch

/// The executor of tasks that wait for a disk or a name server between their awaits. Swift's pool has only one thread for
/// each processor, and those must stay free for requests.
package final class BlockingThreads: TaskExecutor {
  /// It lives as long as the process.
  package static let shared = BlockingThreads()

  package func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    // A serial queue gets a thread even while all others are blocked.
    DispatchQueue(label: "blocking").async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }

  /// For one call in a task that otherwise runs on the pool. Unlike `NIOThreadPool`, it also serves a cancelled task.
  package static func run<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
    await Task(executorPreference: shared) { body() }.value
  }
}
