import CFolders
import Dispatch
import FolderCore
import Glibc
import Synchronization

/// The work that waits for a thread. A walk gives folders and batches of names away while little is waiting, so all threads have
/// work until the end.
package final class WalkQueue: Sendable {
  private struct State {
    var waiting: [FolderWalk.Start] = []
    /// The waiting work, and that which threads are doing.
    var unfinishedCount = 0
  }

  /// More threads would only wait for the file system's journal.
  private static let maxThreads = 16

  private let root: FolderRoot
  private let rules: FolderRules
  private let threads = min(Int(leasehold_processors()), maxThreads)
  private let body: @Sendable (AnyIterator<FolderWalk>) -> Void
  private let state = Mutex(State())
  private let changed = DispatchSemaphore(value: 0)

  /// `body` runs once on each thread, and must take all the walks that it is given. It may leave a walk unfinished.
  package init(_ root: FolderRoot, _ rules: FolderRules, body: @escaping @Sendable (AnyIterator<FolderWalk>) -> Void) {
    self.root = root
    self.rules = rules
    self.body = body
  }

  /// Walks the whole root on all processors.
  package func run() {
    add(.path([], above: .open))
    let started = (0..<threads).compactMap { _ -> pthread_t? in
      var thread = pthread_t()
      let code = pthread_create(
        &thread, nil,
        { queue in
          // With a shared table, each system call counts references to its folder. A sandbox may refuse this, which only costs time.
          leasehold_own_descriptors()
          if let queue { Unmanaged<WalkQueue>.fromOpaque(queue).takeUnretainedValue().work() }
          return nil
        }, Unmanaged.passUnretained(self).toOpaque())
      return code == 0 ? thread : nil
    }
    if started.isEmpty { work() }
    withExtendedLifetime(self) { for thread in started { pthread_join(thread, nil) } }
  }

  var hasRoom: Bool { state.withLock { $0.waiting.count < threads } }

  func add(_ start: FolderWalk.Start) {
    state.withLock { state in
      state.waiting.append(start)
      state.unfinishedCount += 1
    }
    changed.signal()
  }

  private func work() {
    let rules = rules.copy()
    var hasWalk = false
    body(
      AnyIterator { [self] in
        if hasWalk { finishWalk() }
        changed.wait()
        guard let start = state.withLock({ $0.waiting.isEmpty ? nil : $0.waiting.removeFirst() }) else { return nil }
        let walk = FolderWalk(root, rules, start)
        walk.queue = self
        hasWalk = true
        return walk
      })
  }

  /// After the last one, all threads wake and find nothing.
  private func finishWalk() {
    let wasLast = state.withLock { state in
      state.unfinishedCount -= 1
      return state.unfinishedCount == 0
    }
    if wasLast { for _ in 0..<threads { changed.signal() } }
  }
}
