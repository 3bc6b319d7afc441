import DeliveryCore
import Glibc
import HostSupport
import Primitives
import Synchronization
import TextFormats

/// Measures the disk of a callback's `disk`.
package final class ServerFolder: Sendable {
  package struct Space: Sendable {
    /// The fields that a server would report itself.
    let fields: JSONValue
  }

  private static let patience = Duration.seconds(1)
  /// Rounds follow each other much faster while evictions run.
  private static let minPauseMilliseconds: Int64 = 200

  private let path: String
  private let cache: String
  private let isMeasuring = Atomic(false)
  private let nextMilliseconds = Atomic(Int64.min)

  init(path: String, cache: String) {
    self.path = path
    self.cache = cache
  }

  /// Nil if the last measurement is recent, or still hangs.
  func measure(deletedBytes: Int64?) async -> Result<Space, CallbackReport.Problem>? {
    let now = SidecarClock.system.monotonicMilliseconds()
    guard now >= nextMilliseconds.load(ordering: .relaxed), !isMeasuring.exchange(true, ordering: .relaxed) else {
      return nil
    }
    nextMilliseconds.store(now + Self.minPauseMilliseconds, ordering: .relaxed)
    let result = await within(Self.patience) { [self] in
      await BlockingThreads.run {
        defer { self.isMeasuring.store(false, ordering: .relaxed) }
        return self.report(deletedBytes: deletedBytes)
      }
    }
    return result
      ?? .failure(problem("its file system does not answer", remedy: "check whether the disk or its server hangs"))
  }

  private func report(deletedBytes: Int64?) -> Result<Space, CallbackReport.Problem> {
    var status = stat()
    var space = statvfs()
    guard stat(path, &status) == 0, statvfs(path, &space) == 0 else { return .failure(problem(errno)) }
    if let folder = HiddenFolders().emptiedFolder(holding: resolvedPath(path)) { return .failure(hidden(folder)) }
    // A database's file lies on the right disk too.
    guard [S_IFDIR, S_IFREG].contains(status.st_mode & S_IFMT) else {
      return .failure(
        problem("it is a device or a special file, not a folder", remedy: "name the folder with the blobs in `disk`"))
    }
    guard space.f_blocks > 0 else {
      return .failure(problem("its file system tells no size", remedy: "name the folder with the blobs in `disk`"))
    }
    var numbers: [(name: String, value: Int64)] = [("free", space.freeBytes), ("total", space.totalBytes)]
    if space.f_files > 0 {
      numbers += [("free_inodes", Int64(clamping: space.f_favail)), ("total_inodes", Int64(clamping: space.f_files))]
    }
    if let deletedBytes { numbers.append(("deleted", deletedBytes)) }
    let place: [JSONMember] = [JSONMember("cache", .text(cache)), JSONMember("root", .text(path))]
    return .success(Space(fields: .object(place + numbers.map { JSONMember($0.name, .integer($0.value)) })))
  }

  private func hidden(_ folder: String) -> CallbackReport.Problem {
    problem("the service's unit hides \(folder)", remedy: "let the server report its disk, or move the blobs")
  }

  private func problem(_ code: Int32) -> CallbackReport.Problem {
    if code == ENOENT || code == EACCES, let folder = HiddenFolders().folder(above: path + "/") {
      return hidden(folder)
    }
    return switch code {
    case ENOENT, ENOTDIR:
      problem(
        "there is no such folder", remedy: "correct `disk` in `callback`; in containers, the sidecar must mount it too")
    case EACCES:
      problem("it has no permission for that path", remedy: "let the user \(geteuid()) enter the folders above it")
    default: problem(describe(code), remedy: "check the disk, and the path of `disk` in `callback`")
    }
  }

  private func problem(_ reason: String, remedy: String) -> CallbackReport.Problem {
    CallbackReport.Problem("cannot measure \(path): \(reason)", remedy: remedy)
  }
}
