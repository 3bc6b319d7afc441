import FolderCore
import Primitives
import Synchronization

/// What the container engines of one process tell its folders about running jobs. An ordinary user cannot see the processes
/// of a container, but the engine says what the container mounts.
package final class RunningJobs: Sendable {
  private let engineCount: Int
  /// The absolute paths that containers mount, by engine.
  private let mounts = Mutex<[String: [String]]>([:])

  /// The folders wait for the first word of `engineCount` engines.
  package init(engineCount: Int = 0) { self.engineCount = engineCount }

  var isKnown: Bool { mounts.withLock { $0.count >= engineCount } }

  package func note(mounts paths: [String], of engine: String) { mounts.withLock { $0[engine] = paths } }

  /// Its containers may go on running, so their mounts stay as they were last known.
  package func noteAbsence(of engine: String) { mounts.withLock { $0[engine] = $0[engine] ?? [] } }

  /// Whether a container mounts this folder or a part of it. A mount of a folder above it does not count: a monitoring
  /// agent mounts `/`, and a runner in a container mounts all its workspaces.
  func isMounted(_ folder: String) -> Bool {
    mounts.withLock { $0.values.joined().contains { $0.path(below: folder) != nil } }
  }
}
