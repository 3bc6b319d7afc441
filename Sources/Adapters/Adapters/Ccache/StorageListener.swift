import Glibc
import HostSupport
import Synchronization
import Wire

/// The Unix socket on which ccache finds its storage helper, and the threads that serve it. Each thread accepts a
/// connection and serves it to its end. There is always one that waits for the next connection.
package final class StorageListener: Sendable {
  package struct Options: Sendable {
    package var maxConnections = 1_000
    package var stallSeconds = 30

    package init() {}
  }

  /// Threads that wait for connections. Further ones end when their connection does.
  private static let maxWaitingThreads = 8
  /// A process that does not find room in the queue would fail, so it is as long as the system permits.
  private static let queuedConnections: Int32 = 4_096
  /// How long a connection may take between finding the socket and being accepted.
  private static let lastConnections = Duration.milliseconds(200)

  private struct State {
    /// Threads that wait for a connection, and those that serve one.
    var waiting = 0
    var serving = 0
    /// When the last connection began or ended.
    var usedAt = ContinuousClock.now
  }

  private let path: String
  private let options: Options
  private let helper: StorageHelper
  private let descriptor: Int32
  private let device: dev_t
  private let file: ino_t
  private let stopRequested: @Sendable () -> Void
  private let state = Mutex(State())

  /// Listens from now on. `stopRequested` is called on any thread when ccache asks the helper to end.
  package init(
    _ path: String, _ helper: StorageHelper, options: Options = Options(),
    stopRequested: @escaping @Sendable () -> Void
  ) throws(WireError) {
    self.path = path
    self.helper = helper
    self.options = options
    self.stopRequested = stopRequested
    descriptor = try Self.listen(path)
    var status = stat()
    _ = lstat(path, &status)
    (device, file) = (status.st_dev, status.st_ino)
    guard startThread() else { throw .cannotListen(path, reason: "no thread can be started") }
  }

  /// Only the user may connect: the protocol has no other protection.
  private static func listen(_ path: String) throws(WireError) -> Int32 {
    try UnixSocketFile.checkFree(path)
    let temporary = UnixSocketFile.temporaryPath(beside: path)
    let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    let mask = umask(0o077)
    defer { umask(mask) }
    var address = sockaddr_un()
    guard descriptor >= 0, temporary.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else {
      throw .cannotListen(path, reason: descriptor < 0 ? describe(errno) : "the path is too long")
    }
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: temporary.utf8) }
    let isBound = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0
      }
    }
    guard isBound, systemListen(descriptor, queuedConnections) == 0 else {
      let reason = describe(errno)
      close(descriptor)
      throw .cannotListen(path, reason: reason)
    }
    try UnixSocketFile.publish(temporary, as: path, mode: 0o600)
    return descriptor
  }

  // MARK: Threads

  /// Returns false if the system has no thread left.
  private func startThread() -> Bool {
    state.withLock { $0.waiting += 1 }
    var thread = pthread_t()
    let code = pthread_create(
      &thread, nil,
      { argument in
        Unmanaged<StorageListener>.fromOpaque(argument!).takeRetainedValue().serve()
        return nil
      }, Unmanaged.passRetained(self).toOpaque())
    guard code == 0 else {
      Unmanaged.passUnretained(self).release()
      state.withLock { $0.waiting -= 1 }
      return false
    }
    pthread_detach(thread)
    return true
  }

  /// The life of a thread.
  private func serve() {
    let buffers = StorageConnection.Buffers()
    defer { buffers.deallocate() }
    while let client = accept() {
      let mustStart = state.withLock { state in
        state.waiting -= 1
        state.serving += 1
        state.usedAt = .now
        return state.waiting == 0 && state.serving < options.maxConnections
      }
      // Without another thread, the next connection waits until this one ends.
      if mustStart { _ = startThread() }
      var connection = StorageConnection(client, helper, buffers, stallSeconds: options.stallSeconds)
      let end = connection.serve()
      close(client)
      if end == .stopRequested { stopRequested() }
      let stays = state.withLock { state in
        state.serving -= 1
        state.usedAt = .now
        guard state.waiting < Self.maxWaitingThreads else { return false }
        state.waiting += 1
        return true
      }
      if !stays { return }
    }
    state.withLock { $0.waiting -= 1 }
  }

  /// Nil if the socket has been closed.
  private func accept() -> Int32? {
    while true {
      let client = systemAccept(descriptor)
      if client >= 0 { return client }
      switch errno {
      case EINTR, ECONNABORTED: continue
      case EMFILE, ENFILE, ENOBUFS, ENOMEM:
        // Until a connection ends. The wait keeps this thread from spinning.
        poll(nil, 0, 100)
      default: return nil
      }
    }
  }

  // MARK: The end

  /// Returns when there has been no connection for this long.
  package func untilIdle(for time: Duration) async throws {
    while true {
      let (isServing, usedAt) = state.withLock { ($0.serving > 0, $0.usedAt) }
      let end = isServing ? ContinuousClock.now + time : usedAt + time
      if !isServing, end <= .now { return }
      try await Task.sleep(until: end, clock: .continuous)
    }
  }

  /// Removes the socket, so that ccache starts another helper, and waits for the connections that are still there. A
  /// client that connects and gets no greeting would wait ten seconds.
  package func retire() async throws {
    removeFile()
    repeat { try await Task.sleep(for: Self.lastConnections) } while state.withLock { $0.serving > 0 }
  }

  /// Another helper may listen at this path in the meantime. Its socket stays.
  package func removeFile() {
    var status = stat()
    if lstat(path, &status) == 0, status.st_dev == device, status.st_ino == file { unlink(path) }
  }
}

// The system's calls, whose names the listener uses for its own.
private func systemListen(_ descriptor: Int32, _ count: Int32) -> Int32 { listen(descriptor, count) }
private func systemAccept(_ descriptor: Int32) -> Int32 { accept(descriptor, nil, nil) }
