import LogFormat
import Primitives

/// The member's log on its own thread. The thread takes all queued requests, writes them with one pwrite, makes them
/// durable with one fdatasync, and calls their completions. While it is idle, a caller may write in its place
/// (`writeInPlace`). A second thread prepares the next segment and removes those that are no longer needed.
///
/// A failed write or sync stops the process with a clear message and is never repeated.
package final class WriteAheadLog: Sendable {
  private struct Queue {
    var appends: [LogAppend] = []
    var bases: [BaseNote] = []
    /// See `inquire`.
    var inquiries: [@Sendable () -> Void] = []
    var isClosed = false
    /// The log thread is asleep and must be woken.
    var isIdle = false
    /// A caller of `writeInPlace` is using the writer; the log thread must not touch it.
    var isLent = false

    var isEmpty: Bool { appends.isEmpty && bases.isEmpty }
    var isSettled: Bool { isIdle && isEmpty && !isLent && !isClosed }
  }

  private struct BaseNote: Sendable {
    var base: LogBase
    /// Called on the log thread with the segments that can be removed.
    var recorded: @Sendable ([String]) -> Void
  }

  private enum Work {
    case write([LogAppend], [BaseNote])
    case end
  }

  private let queue: Monitor<Queue>
  private let logThread: DedicatedThread
  /// Used by the log thread, or by the caller of `writeInPlace`.
  private nonisolated(unsafe) let writer: LogWriter
  private let preparer: SerialWorker
  private let supply: SegmentSupply
  private let gauges: LogGauges
  private let disk: any Disk
  private let walDirectory: String
  private let options: LogOptions

  /// Recovers the log and starts its threads.
  /// - Parameters:
  ///   - directory: the member's directory (`DataDirectory.memberPath`); `wal` is created in it if it is missing.
  ///   - base: the entry up to which the state is durable elsewhere.
  ///   - read: receives the recovered log. If it throws, the files remain unchanged.
  package static func open(
    directory: String, base: LogBase, options: LogOptions = LogOptions(), disk: any Disk = POSIXDisk(),
    read: (RecoveredLog) throws(StorageError) -> Void = { _ throws(StorageError) in }
  ) throws(StorageError) -> (WriteAheadLog, RecoveredLog) {
    let preparer = SerialWorker(name: "wal-prepare")
    do throws(StorageError) {
      let (core, recovered) = try SynchronousLog.open(
        directory: directory, base: base, options: options, disk: disk, worker: preparer, read: read)
      let log = WriteAheadLog(
        core: core, directory: directory, options: options, disk: disk, preparer: preparer)
      return (log, recovered)
    } catch {
      preparer.close()
      throw error
    }
  }

  private init(
    core: SynchronousLog, directory: String, options: LogOptions, disk: any Disk, preparer: SerialWorker
  ) {
    self.options = options
    self.disk = disk
    self.preparer = preparer
    walDirectory = "\(directory)/wal"
    supply = core.supply
    gauges = core.gauges
    let queue = Monitor(Queue())
    self.queue = queue
    // From here on the queue's state determines who may use the writer.
    nonisolated(unsafe) let writer = core.writer
    self.writer = writer
    logThread = DedicatedThread(name: "wal") { Self.run(queue, writer) }
  }

  /// May be called on any thread; never blocks on the disk. After `close` the request is dropped and its completion
  /// never called, as if the process had already ended.
  package func append(_ request: LogAppend) {
    queue.change { state in
      guard !state.isClosed else { return false }
      state.appends.append(request)
      return state.isIdle
    }
  }

  /// Writes on the caller's thread, which blocks on the disk, if the log thread is idle. This saves a single small write
  /// two context switches, a third of its time on a fast disk.
  /// - Returns: whether the request is durable now. If not, nothing has been done with it.
  package func writeInPlace(_ request: LogAppend) -> Bool {
    let isOurs = queue.withLock { state in
      guard state.isSettled else { return false }
      state.isLent = true
      return true
    }
    guard isOurs else { return false }
    Self.stopOnFailure("writing the log") { () throws(DiskFailure) in try writer.commit([request]) }
    queue.change { state in
      state.isLent = false
      return !state.isEmpty || state.isClosed
    }
    return true
  }

  /// Calls `answer` when the log thread has finished its present write, or at once if it is idle. `answer` must not call
  /// the log.
  package func inquire(_ answer: @escaping @Sendable () -> Void) {
    queue.withLock { $0.isIdle ? answer() : $0.inquiries.append(answer) }
  }

  /// Whether everything appended so far is durable, and the log open.
  package var isSettled: Bool { queue.withLock { $0.isSettled } }

  /// Records that the state up to this entry is durable elsewhere. Segments that are no longer needed are removed in
  /// the background. Writes only if one can be removed.
  ///
  /// If the log does not contain that entry (a state received from a leader), the log restarts after it. Later entries
  /// may be appended only after `completion`.
  /// - Parameter completion: called when that is done; the removed segments may still take room.
  package func noteBase(_ base: LogBase, completion: @escaping @Sendable () -> Void = {}) {
    let note = BaseNote(base: base) { [self] segments in
      if segments.isEmpty { return completion() }
      preparer.run { [self] in
        let activity = "deleting log files that are no longer needed"
        Self.stopOnFailure(activity) { () throws(DiskFailure) in
          for path in try SynchronousLog.putAside(segments, in: walDirectory, disk: disk, options: options) {
            // The log may need a new segment before all old ones are gone.
            preparer.runLate { [supply] in
              Self.stopOnFailure(activity) { () throws(DiskFailure) in try supply.dispose(of: path) }
            }
          }
        }
        completion()
      }
    }
    queue.change { state in
      guard !state.isClosed else { return false }
      state.bases.append(note)
      return state.isIdle
    }
  }

  /// Like `noteBase`, for a state that the log does not lead up to. Waits until later entries may be appended.
  package func restart(behind base: LogBase) {
    let done = Latch()
    noteBase(base) { done.come() }
    done.wait()
  }

  /// Bytes of the log recovered at the start or appended since; never falls.
  package var appendedBytes: Int64 { gauges.appendedBytes }

  package var metrics: LogMetrics { gauges.metrics }

  /// Writes all queued requests and calls their completions, then ends the threads. Call it once, and not from a
  /// completion.
  package func close() {
    queue.change { state in
      state.isClosed = true
      return true
    }
    logThread.join()
    preparer.close()
    supply.close()
  }

  private static func run(_ queue: Monitor<Queue>, _ writer: LogWriter) {
    while true {
      switch queue.wait(for: nextWork) {
      case .end:
        writer.close()
        return
      case .write(let appends, let notes):
        stopOnFailure("writing the log") { () throws(DiskFailure) in
          try writer.commit(appends)
          for note in notes {
            note.recorded(try writer.noteBase(note.base))
          }
        }
      }
    }
  }

  private static func nextWork(_ state: inout Queue) -> Work? {
    while let answer = state.inquiries.popLast() { answer() }
    if state.isEmpty || state.isLent {
      state.isIdle = true
      return state.isClosed && !state.isLent ? .end : nil
    }
    state.isIdle = false
    defer {
      state.appends = []
      state.bases = []
    }
    return .write(state.appends, state.bases)
  }

  private static func stopOnFailure(_ activity: String, _ body: () throws(DiskFailure) -> Void) {
    do throws(DiskFailure) { try body() } catch { stopProcess(error, while: activity) }
  }
}
