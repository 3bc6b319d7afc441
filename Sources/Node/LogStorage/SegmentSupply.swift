/// Prepares the next segment's file in advance: filled with zeros and synced, under a temporary name.
///
/// A log may also keep a reserve: a file whose blocks become the next segment when the disk has no others. A segment that is
/// no longer needed then becomes the reserve. So the log goes on in the room that it has, which no other program can take.
final class SegmentSupply: Sendable {
  struct Prepared: Sendable {
    var file: any DiskFile
    var path: String
    var bytes: Int
  }

  private enum State {
    case idle
    case preparing
    case ready(Prepared)
    /// The log's own thread tries again when the file is needed: space may have been freed by then.
    case failed(DiskFailure)
  }

  private let disk: any Disk
  private let directory: String
  private let options: LogOptions
  /// nil: files are prepared on the caller's thread.
  private let worker: SerialWorker?
  private let monitor = Monitor((state: State.idle, counter: 0, hasReserve: false))

  private var reservePath: String { "\(directory)/reserve" }

  init(disk: any Disk, directory: String, options: LogOptions, worker: SerialWorker?) {
    self.disk = disk
    self.directory = directory
    self.options = options
    self.worker = worker
    guard options.reserveBytes > 0 else { return }
    // A log that cannot list its folder has failed before.
    let hasReserve = (try? disk.list(directory))?.contains("reserve") ?? false
    monitor.withLock { $0.hasReserve = hasReserve }
    if let worker { worker.run { [self] in refillReserve() } } else { refillReserve() }
  }

  /// Starts to prepare the next file.
  func prepareAhead(bytes: Int) throws(DiskFailure) {
    monitor.withLock { $0.state = .preparing }
    guard let worker else {
      let prepared = try make(bytes: bytes)
      monitor.withLock { $0.state = .ready(prepared) }
      return
    }
    worker.run { [self] in
      let result: State
      do throws(DiskFailure) {
        let prepared = try make(bytes: bytes)
        if prepared.path != reservePath { growReserve(to: min(2 * bytes, options.reserveBytes)) }
        result = .ready(prepared)
      } catch {
        result = .failed(error)
      }
      monitor.change { slot in
        slot.state = result
        return true
      }
      refillReserve()
    }
  }

  /// Returns the prepared file, with at least `neededBytes`. Waits if it is still being prepared, and creates it now if
  /// nothing was prepared.
  func take(wantedBytes: Int, neededBytes: Int) throws(DiskFailure) -> Prepared {
    let ready: Prepared? = monitor.wait { slot -> Prepared?? in
      switch slot.state {
      case .preparing: return nil
      case .idle, .failed: return .some(nil)
      case .ready(let prepared):
        slot.state = .idle
        return .some(prepared)
      }
    }
    var prepared = if let ready { ready } else { try make(bytes: max(wantedBytes, neededBytes)) }
    if prepared.path == reservePath {
      // From now on another file may become the reserve.
      prepared.path = temporaryPath()
      try disk.rename(reservePath, to: prepared.path)
      monitor.withLock { $0.hasReserve = false }
    }
    if prepared.bytes < neededBytes {
      try fill(prepared.file, prepared.bytes..<neededBytes)
      prepared.bytes = neededBytes
    }
    return prepared
  }

  /// Removes a file that has left the log, or keeps it as the reserve.
  func dispose(of path: String) throws(DiskFailure) {
    guard options.reserveBytes > 0, !monitor.withLock({ $0.hasReserve }) else { return try disk.removeInSteps(path) }
    do { try disk.rename(path, to: reservePath) } catch {
      guard error.isOutOfSpace else { throw error }
      return try disk.remove(path)
    }
    monitor.withLock { $0.hasReserve = true }
  }

  /// If the disk has no room for it, the next segment tries again.
  private func refillReserve() {
    guard options.reserveBytes > 0, !monitor.withLock({ $0.hasReserve }),
      let new = try? create(bytes: min(2 * options.firstSegmentBytes, options.reserveBytes))
    else { return }
    new.file.close()
    // A leftover is harmless: the next start removes it.
    try? dispose(of: new.path)
  }

  /// Call it while `take` has to wait. If the disk has no room for it, the next segment tries again.
  private func growReserve(to bytes: Int) {
    guard monitor.withLock({ $0.hasReserve }), let file = try? disk.open(reservePath, create: false) else { return }
    defer { file.close() }
    if let size = try? file.size(), size < bytes { try? fill(file, size..<bytes) }
  }

  /// Removes a prepared file that was not used. Call it after the worker has ended.
  func close() {
    monitor.withLock { slot in
      if case .ready(let prepared) = slot.state {
        prepared.file.close()
        // A leftover is harmless: the next start removes it.
        if prepared.path != reservePath { try? disk.remove(prepared.path) }
      }
      slot.state = .idle
    }
  }

  private func make(bytes: Int) throws(DiskFailure) -> Prepared {
    do { return try create(bytes: bytes) } catch {
      guard error.isOutOfSpace, monitor.withLock({ $0.hasReserve }) else { throw error }
    }
    let file = try disk.open(reservePath, create: false)
    do {
      let bytes = try file.size()
      try fill(file, 0..<bytes)
      return Prepared(file: file, path: reservePath, bytes: bytes)
    } catch {
      file.close()
      throw error
    }
  }

  private func temporaryPath() -> String {
    let serial = monitor.withLock { slot in
      slot.counter += 1
      return slot.counter
    }
    return "\(directory)/prepared-\(serial)\(temporarySuffix)"
  }

  private func create(bytes: Int) throws(DiskFailure) -> Prepared {
    let path = temporaryPath()
    let file = try disk.open(path, create: true)
    do { try fill(file, 0..<bytes) } catch {
      // Release the space: other files may need it more.
      file.close()
      try? disk.remove(path)
      throw error
    }
    return Prepared(file: file, path: path, bytes: bytes)
  }

  private func fill(_ file: any DiskFile, _ range: Range<Int>) throws(DiskFailure) {
    try file.fillWithZeros(range)
    if !options.unsafeNoFsync { try file.sync() }
  }
}

/// The suffix of incomplete files. The next start removes them.
let temporarySuffix = ".tmp"
