import Dispatch
import Synchronization

/// Runs at most one sync for each disk. A sync that takes too long goes on beside the deletions.
package final class DiskSyncs: Sendable {
  private struct Sync {
    let group = DispatchGroup()
    let deadline: DispatchTime
  }

  /// A janitor syncs at most this often to see what writers have used.
  package static let pauseMilliseconds: Int64 = 500
  private static let maxWaitMilliseconds = 10_000
  package static let shared = DiskSyncs(waitMilliseconds: maxWaitMilliseconds)

  private let waitMilliseconds: Int
  private let running = Mutex<[String: Sync]>([:])

  package init(waitMilliseconds: Int) { self.waitMilliseconds = waitMilliseconds }

  /// Waits for a sync that begins after this call, because an earlier one misses the caller's last deletions. That is `body`,
  /// or the sync of another caller. All callers together wait only once for a sync that hangs.
  package func run(on disk: String, _ body: @escaping @Sendable () -> Void) {
    let deadline = DispatchTime.now() + .milliseconds(waitMilliseconds)
    if let earlier = running.withLock({ $0[disk] }) {
      guard earlier.group.wait(timeout: earlier.deadline) == .success else { return }
    }
    let sync = running.withLock { syncs in
      if let sync = syncs[disk] { return sync }
      let sync = Sync(deadline: .now() + .milliseconds(waitMilliseconds))
      syncs[disk] = sync
      DispatchQueue(label: "sync").async(group: sync.group) { self.perform(body, on: disk) }
      return sync
    }
    _ = sync.group.wait(timeout: min(deadline, sync.deadline))
  }

  private func perform(_ body: () -> Void, on disk: String) {
    body()
    running.withLock { $0[disk] = nil }
  }
}
