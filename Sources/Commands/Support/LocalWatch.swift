import FolderCore
import FoundationEssentials
import Glibc
import HostSupport

/// A `leasehold watch` of this user, as the other commands find it: by its data directory in the usual place.
struct LocalWatch {
  let cache: String
  let dataDirectory: String

  /// Nil for a user without a home.
  static var usualPlace: String? {
    let environment = ProcessInfo.processInfo.environment
    if let state = environment["XDG_STATE_HOME"], state.hasPrefix("/") { return "\(state)/leasehold" }
    return environment["HOME"].flatMap { $0.hasPrefix("/") ? "\($0)/.local/state/leasehold" : nil }
  }

  var apiPath: String { "\(dataDirectory)/api.sock" }
  var address: String { "unix:\(apiPath)" }
  /// The file that names the folder to which the data belongs.
  var rootFile: String { "\(dataDirectory)/root" }
  /// Exists once the user has agreed to deletions.
  var agreementFile: String { "\(dataDirectory)/agreed" }
  var root: String? { try? WholeFile.text(rootFile, maxBytes: Int(PATH_MAX)) }

  var isRunning: Bool { LocalSidecar.accepts(path: apiPath) }

  /// They need not be running.
  static var all: [LocalWatch] {
    guard let place = usualPlace, let names = try? FileManager.default.contentsOfDirectory(atPath: place) else {
      return []
    }
    return names.sorted().map { LocalWatch(cache: $0, dataDirectory: "\(place)/\($0)") }
  }

  /// The running watch of this cache. Without a name: the only one, or the one of this path, or of the working directory.
  static func find(cache: String?, path: String? = nil) throws(CommandFailure) -> LocalWatch? {
    let running = all.filter { (cache == nil || $0.cache == cache) && $0.isRunning }
    guard running.count > 1 else { return running.first }
    for here in [resolvedPath(path ?? "."), resolvedPath(".")] {
      if let own = running.first(where: { $0.root.flatMap(here.path(below:)) != nil }) { return own }
    }
    let caches = running.map(\.cache).joined(separator: ", ")
    throw CommandFailure(
      "several folders are watched: choose one with --cache or LEASEHOLD_CACHE (\(caches))", code: .usage)
  }
}
