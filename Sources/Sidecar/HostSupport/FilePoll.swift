import CFolders
import Dispatch
import Glibc

/// The pause of a task that polls files. When they have not changed for a while, it lasts until the kernel reports a change.
package final class FilePoll {
  /// ext4, XFS, btrfs, ZFS, tmpfs and overlayfs. On other file systems, the kernel may miss a change.
  private static let localTypes: Set<UInt32> = [
    0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1, 0x0102_1994, 0x794c_7630,
  ]
  /// No event tells of a new mount.
  private static let longestMilliseconds: Int64 = 30_000

  private let paths: [String]
  private let intervalMilliseconds: Int64
  private let quietPolls: Int
  private var polls = 0
  private var watch: (source: any DispatchSourceRead, changed: Bell)?

  /// `quietPolls`: how many polls follow each change.
  package init(_ paths: [String], intervalMilliseconds: Int64, quietPolls: Int) {
    (self.paths, self.intervalMilliseconds, self.quietPolls) = (
      paths.map(FileAccess.absolute), intervalMilliseconds, quietPolls
    )
  }

  deinit { watch?.source.cancel() }

  /// Call it when a poll has found a change.
  package func reset() {
    watch.take()?.source.cancel()
    polls = 0
  }

  /// Throws when the task is cancelled.
  package func pause() async throws {
    guard let watch else {
      polls += 1
      // One more poll follows, so no change is missed.
      if polls % quietPolls == 0 { watch = await beginWatch() }
      return try await SidecarClock.system.pause(intervalMilliseconds)
    }
    await watch.changed.wait(atMostMilliseconds: Self.longestMilliseconds, on: .system)
    try Task.checkCancellation()
    if watch.source.isCancelled { reset() }
  }

  /// Watches the files and all that leads to them, until the first event. Nil if that is not possible.
  private func beginWatch() async -> (any DispatchSourceRead, Bell)? {
    guard let descriptor = await BlockingThreads.run({ [paths] in Self.descriptor(watching: paths) }) else {
      return nil
    }
    let (source, changed) = (DispatchSource.makeReadSource(fileDescriptor: descriptor, queue: .global()), Bell())
    source.setEventHandler {
      source.cancel()
      changed.ring()
    }
    source.setCancelHandler { close(descriptor) }
    source.activate()
    return (source, changed)
  }

  private static func descriptor(watching paths: [String]) -> Int32? {
    let descriptor = inotify_init1(Int32(IN_NONBLOCK | IN_CLOEXEC))
    guard descriptor >= 0 else { return nil }
    guard (paths + paths.map(resolvedPath)).allSatisfy({ add($0, to: descriptor) }) else {
      close(descriptor)
      return nil
    }
    return descriptor
  }

  private static func add(_ path: String, to descriptor: Int32) -> Bool {
    let file = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    let names = path.split(separator: "/")
    return localTypes.contains(leasehold_file_system(file))
      && names.indices.allSatisfy { place in
        let own =
          place == names.count - 1 ? IN_MODIFY | IN_ATTRIB : place == names.count - 2 ? IN_MOVED_TO | IN_CREATE : 0
        let mask = own | IN_MOVE_SELF | IN_DELETE_SELF | IN_DONT_FOLLOW | IN_MASK_ADD
        return inotify_add_watch(descriptor, "/" + names[...place].joined(separator: "/"), UInt32(mask)) >= 0
      }
  }
}
