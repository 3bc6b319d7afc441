import CFolders
import Dispatch
import Glibc
import Synchronization
import SystemCalls

/// An inotify instance. The kernel keeps only 16,384 events, so a thread of its own moves them into memory while the janitor
/// is busy.
final class KernelEvents {
  struct Event {
    var folder: Int32
    var mask: UInt32
    /// Empty if it is about the folder itself.
    var name: ArraySlice<UInt8>
    /// Wall time at which it was read.
    var atMilliseconds: Int64

    func has(_ bits: Int32) -> Bool { mask & UInt32(bitPattern: bits) != 0 }
  }

  private final class Inbox: Sendable {
    struct State {
      var chunks: [(bytes: [UInt8], atMilliseconds: Int64)] = []
      var bytes = 0
      var isClosed = false
    }

    let descriptor: Int32
    let state = Mutex(State())
    let closing = Wakeup()
    let arrival: Wakeup?

    init(descriptor: Int32, arrival: Wakeup?) { (self.descriptor, self.arrival) = (descriptor, arrival) }
    deinit { close(descriptor) }

    /// Reads until the kernel has no more, or the inbox is full. The kernel then notes the overflow.
    func fill(_ state: inout State) {
      while state.bytes < KernelEvents.maxBytes {
        var waiting: Int32 = 0
        guard ioctl(descriptor, UInt(FIONREAD), &waiting) == 0, waiting > 0 else { return }
        let bytes = [UInt8](unsafeUninitializedCapacity: Int(waiting)) { buffer, count in
          count = max(0, read(descriptor, buffer.baseAddress, Int(waiting)))
        }
        if bytes.isEmpty { return }
        state.chunks.append((bytes, wallMilliseconds()))
        state.bytes += bytes.count
      }
    }

    func run() {
      while state.withLock({ state in
        let wasEmpty = state.bytes == 0
        fill(&state)
        if wasEmpty, state.bytes > 0 { arrival?.signal() }
        return !state.isClosed
      }) {
        // Events gather meanwhile, and the kernel merges the writes to one file.
        poll(nil, 0, KernelEvents.gatherMilliseconds)
        closing.wait(atMostMilliseconds: .max, orFor: descriptor)
      }
    }
  }

  /// About a million events.
  private static let maxBytes = 64 << 20
  private static let gatherMilliseconds: Int32 = 5
  private static let headBytes = MemoryLayout<inotify_event>.size
  /// Reads are left out: they would flood the queue, and each has an open before it.
  private static let mask =
    IN_OPEN | IN_ATTRIB | IN_MODIFY | IN_CLOSE_WRITE | IN_CREATE | IN_DELETE | IN_MOVED_FROM | IN_MOVED_TO | IN_ONLYDIR
    | IN_EXCL_UNLINK | IN_MOVE_SELF

  private let inbox: Inbox

  /// `arrival` gets a signal for the first event after each `drain`.
  init(arrival: Wakeup?) throws(SystemError) {
    let descriptor = inotify_init1(Int32(IN_NONBLOCK | IN_CLOEXEC))
    guard descriptor >= 0 else { throw SystemError() }
    inbox = Inbox(descriptor: descriptor, arrival: arrival)
    // A serial queue has a thread of its own for as long as it works.
    DispatchQueue(label: "inotify").async { [inbox] in inbox.run() }
  }

  deinit {
    inbox.state.withLock { $0.isClosed = true }
    inbox.closing.signal()
  }

  /// Whether the kernel reports an open with O_PATH. The version does not tell, because stable kernels have the change too.
  func reportsPassing() -> Bool {
    let path = "/proc/self/fdinfo"
    guard let folder = try? watch(path, followsLink: true) else { return false }
    defer { unwatch(folder) }
    close(openat(AT_FDCWD, path, FolderRoot.passingFlags))
    var isReported = false
    drain { if $0.has(IN_OPEN), $0.name.isEmpty { isReported = true } }
    return isReported
  }

  /// Returns the folder's number, which is the same for a folder that is watched already.
  func watch(_ path: UnsafePointer<CChar>, followsLink: Bool) throws(SystemError) -> Int32 {
    let folder = inotify_add_watch(inbox.descriptor, path, UInt32(Self.mask | (followsLink ? 0 : IN_DONT_FOLLOW)))
    guard folder >= 0 else { throw SystemError() }
    return folder
  }

  /// Does nothing for a folder that has been deleted.
  func unwatch(_ folder: Int32) { inotify_rm_watch(inbox.descriptor, folder) }

  /// Passes on every event up to this moment.
  func drain(_ body: (Event) -> Void) {
    let chunks = inbox.state.withLock { [inbox] state in
      inbox.fill(&state)
      defer { (state.chunks, state.bytes) = ([], 0) }
      return state.chunks
    }
    for (bytes, time) in chunks {
      var offset = 0
      while offset + Self.headBytes <= bytes.count {
        let head = bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: inotify_event.self) }
        let start = offset + Self.headBytes
        offset = start + Int(head.len)
        body(
          Event(folder: head.wd, mask: head.mask, name: bytes[start..<offset].prefix { $0 != 0 }, atMilliseconds: time))
      }
    }
  }
}
