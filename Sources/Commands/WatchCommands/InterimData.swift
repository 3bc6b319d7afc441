import CommandSupport
import FolderCommands
import FolderIO
import FoundationEssentials
import Glibc
import HostSupport
import Primitives

/// The data of a first `leasehold watch` whose data directory lies on a full disk. The watch begins with its data in memory.
/// When it has made room, it starts again with the real directory.
struct InterimData {
  private static let maxFileBytes = 64 << 20
  private static let pollInterval = Duration.milliseconds(200)

  /// The places of the watch, with those in memory that had no room.
  private(set) var places: [WatchedFolder] = []
  private var moves: [(interim: WatchedFolder, real: WatchedFolder)] = []
  private let folder: String

  /// Nil if there is no folder in memory.
  init?(for all: [WatchedFolder]) throws {
    let parents = [ProcessInfo.processInfo.environment["XDG_RUNTIME_DIR"], "/dev/shm"].compactMap(\.self)
    guard let folder = Self.makePrivateFolder(inOneOf: parents) else { return nil }
    self.folder = folder
    for real in all {
      guard !real.hasRoomForData else {
        places.append(real)
        continue
      }
      let interim = try real.moved(to: "\(folder)/\(real.watch.cache)")
      places.append(interim)
      moves.append((interim, real))
    }
  }

  private static func makePrivateFolder(inOneOf parents: [String]) -> String? {
    for parent in parents {
      var template = Array("\(parent)/leasehold-XXXXXX".utf8CString)
      let made = template.withUnsafeMutableBufferPointer { $0.baseAddress.flatMap(mkdtemp).map { String(cString: $0) } }
      if let made { return made }
    }
    return nil
  }

  var announcement: String {
    let directories = moves.map(\.real.watch.dataDirectory).joined(separator: ", ")
    return "The disk of \(directories) is full, so Leasehold keeps its data in \(folder) until it has made room."
  }

  /// Returns false if the task was cancelled first. Twice the minimum leaves room for the files of the others.
  func waitForRoom(afterConsent hasAgreed: () -> Bool) async -> Bool {
    while !(hasAgreed() && moves.allSatisfy { $0.real.hasRoom(forDataOf: 2 * moves.count) }) {
      do { try await Task.sleep(for: Self.pollInterval) } catch { return false }
    }
    return true
  }

  /// Stores what the user has agreed to in the real directories. The leases are made anew there.
  func handOver() throws {
    for (interim, real) in moves {
      if let reason = WholeFile.makeFolder(real.watch.dataDirectory) {
        throw CommandFailure(
          "\(real.watch.dataDirectory) cannot be made (\(reason)): name another folder with --data-dir")
      }
      let cache = real.watch.cache
      let names = LocalWatch.File.allCases.map(\.rawValue) + HostedJanitors.fileNames(of: cache)
      for name in names { try Self.copy(name, from: interim.watch.dataDirectory, to: real.watch.dataDirectory) }
    }
  }

  private static func copy(_ name: String, from source: String, to target: String) throws {
    let bytes: [UInt8]
    do { bytes = try WholeFile.read("\(source)/\(name)", maxBytes: maxFileBytes).get() } catch {
      guard error.isAbsent else { throw CommandFailure("\(source)/\(name): \(error)") }
      return
    }
    if let failure = WholeFile.replace("\(target)/\(name)", with: bytes) { throw CommandFailure(failure) }
  }

  func remove() {
    do { try FileManager.default.removeItem(atPath: folder) } catch {
      Console.complain("Warning: \(folder) cannot be removed: \(error)")
    }
  }

  /// Replaces this process with the same command, which need not ask again.
  static func startAgain() throws -> Never {
    var arguments = CommandLine.arguments
    arguments.insert("--yes", at: (arguments.firstIndex(of: "watch") ?? 0) + 1)
    // The threads that run tasks block all signals, and the new program would inherit that.
    var none = sigset_t()
    sigemptyset(&none)
    pthread_sigmask(SIG_SETMASK, &none, nil)
    let program = realPath("/proc/self/exe") ?? arguments[0]
    execvp(program, arguments.map { strdup($0) } + [nil])
    throw CommandFailure(
      "there is room now, but \(program) cannot be started (\(describe(errno))): run the command again")
  }
}
