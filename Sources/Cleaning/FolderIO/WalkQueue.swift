import CFolders
import Dispatch
import FolderCore
import Glibc
import Synchronization

/// The folders that wait for a thread. A walk gives folders away while few are waiting, so all threads have work until the end.
package final class WalkQueue: Sendable {
  /// More threads would only wait for the file system's journal.
  private static let maxThreads = 16

  private let root: FolderRoot
  private let rules: FolderRules
  private let threads = min(Int(leasehold_processors()), maxThreads)
  private let body: @Sendable (AnyIterator<FolderWalk>) -> Void
  /// `open` also counts the folders that are being walked.
  private let state = Mutex<(waiting: [(path: FolderPath, above: FolderRules.Role)], open: Int)>(([], 0))
  private let changed = DispatchSemaphore(value: 0)

  /// `body` runs once on each thread, and must take all the walks that it is given. It may leave a walk unfinished.
  package init(_ root: FolderRoot, _ rules: FolderRules, body: @escaping @Sendable (AnyIterator<FolderWalk>) -> Void) {
    (self.root, self.rules, self.body) = (root, rules, body)
  }

  /// Walks the whole root on all processors.
  package func run() {
    _ = offer([], .open)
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

  func offer(_ path: FolderPath, _ above: FolderRules.Role) -> Bool {
    state.withLock { state in
      guard state.waiting.count < threads else { return false }
      state.waiting.append((path, above))
      state.open += 1
      changed.signal()
      return true
    }
  }

  private func work() {
    var (rules, finished) = (rules.copy(), 0)
    body(
      AnyIterator { [self] in
        state.withLock { [finished] state in
          state.open -= finished
          if finished > 0, state.open == 0 { for _ in 0..<threads { changed.signal() } }
        }
        changed.wait()
        guard let (path, above) = state.withLock({ $0.waiting.isEmpty ? nil : $0.waiting.removeFirst() }) else {
          return nil
        }
        let walk = FolderWalk(root, rules, from: path, above: above)
        (walk.queue, finished) = (self, 1)
        return walk
      })
  }
}
