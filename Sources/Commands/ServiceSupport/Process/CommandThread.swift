import LogStorage

/// The thread of a command and of its child tasks. A command may block it: for a walk, a question, a name lookup or a
/// janitor's whole life. Swift's pool has only one thread for each processor, and those must stay free for every
/// `Task { }`, which does not inherit this executor.
package final class CommandThread: TaskExecutor {
  /// It lives as long as the process.
  package static let shared = CommandThread()

  private let worker = SerialWorker(name: "command")

  package init() {}

  package func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    worker.run { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }
}
