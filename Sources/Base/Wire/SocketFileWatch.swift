import Dispatch
import Glibc

/// Notices when the file of a socket goes, without waking an idle process. One inotify instance serves all sockets of the
/// process, because a user has few of them. Its state is used only on its queue.
final class SocketFileWatch: @unchecked Sendable {
  private struct Waiter {
    /// Whether the kernel tells when the file goes.
    var isWatched: Bool
    var continuation: AsyncStream<Void>.Continuation
  }

  static let shared: SocketFileWatch = SocketFileWatch()

  /// No event tells of a new mount, or that a folder further up has moved.
  private static let watchedInterval: Duration = .seconds(60)
  /// For a user who has no inotify instance or watch left.
  private static let unwatchedInterval: Duration = .seconds(2)
  private static let eventBufferBytes: Int = 4_096

  private let queue: DispatchQueue
  private let timer: any DispatchSourceTimer
  /// Negative without an inotify instance.
  private let descriptor: Int32
  private let events: (any DispatchSourceRead)?
  private var waiters: [SocketFileIdentity: Waiter] = [:]

  private init() {
    let queue: DispatchQueue = DispatchQueue(label: "socket files")
    let descriptor: Int32 = inotify_init1(Int32(IN_NONBLOCK | IN_CLOEXEC))
    self.queue = queue
    self.descriptor = descriptor
    timer = DispatchSource.makeTimerSource(queue: queue)
    events = descriptor < 0 ? nil : DispatchSource.makeReadSource(fileDescriptor: descriptor, queue: queue)
    timer.setEventHandler { [self] in look() }
    timer.activate()
    events?.setEventHandler { [self] in
      discardEvents()
      look()
    }
    events?.activate()
  }

  /// Also returns when the task is cancelled.
  func waitUntilGone(_ file: SocketFileIdentity) async {
    let wait = AsyncStream<Void>.makeStream()
    let continuation: AsyncStream<Void>.Continuation = wait.continuation
    queue.async { [self] in
      waiters[file] = Waiter(isWatched: watch(file.path), continuation: continuation)
      look()
    }
    for await _ in wait.stream {}
    queue.async { [self] in waiters[file] = nil }
  }

  /// A bound socket keeps its inode, so its removal shows only as a change of the number of links. The kernel ends a watch
  /// together with its inode.
  private func watch(_ path: String) -> Bool {
    guard descriptor >= 0 else { return false }
    let folder: String = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    // That needs the permission to list the folder. Without it, the timer notices a move.
    _ = inotify_add_watch(descriptor, folder, UInt32(IN_MOVE_SELF))
    return inotify_add_watch(descriptor, path, UInt32(IN_ATTRIB | IN_MOVE_SELF)) >= 0
  }

  private func discardEvents() {
    var buffer: [UInt8] = [UInt8](repeating: 0, count: Self.eventBufferBytes)
    while read(descriptor, &buffer, Self.eventBufferBytes) > 0 {}
  }

  private func look() {
    for (file, waiter) in waiters where !file.isInPlace { waiter.continuation.finish() }
    let areAllWatched: Bool = waiters.values.allSatisfy(\.isWatched)
    let interval: Duration = areAllWatched ? Self.watchedInterval : Self.unwatchedInterval
    timer.schedule(deadline: .now() + .seconds(Int(interval.components.seconds)))
  }
}
