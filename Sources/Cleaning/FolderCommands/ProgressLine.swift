import Dispatch
import Glibc
import Primitives

/// Counts the entries on a terminal while a walk takes its time.
package enum ProgressLine {
  private static let interval = DispatchTimeInterval.milliseconds(200)

  package static func show<Result>(during work: () -> Result) -> Result {
    guard isatty(STDERR_FILENO) == 1 else { return work() }
    cleaningProgress.entries.store(0, ordering: .relaxed)
    let queue = DispatchQueue(label: "progress")
    let timer = DispatchSource.makeTimerSource(queue: queue)
    timer.setEventHandler {
      draw("\(Figures.count(Int64(cleaningProgress.entries.load(ordering: .relaxed)))) files checked")
    }
    timer.schedule(deadline: .now() + interval, repeating: interval)
    timer.activate()
    defer {
      timer.cancel()
      queue.sync { draw("") }
    }
    return work()
  }

  private static func draw(_ text: String) {
    let line = "\r\u{1b}[K" + text
    // A terminal that has gone needs no progress.
    _ = write(STDERR_FILENO, line, line.utf8.count)
  }
}
