import FolderCore
import FoundationEssentials
import Glibc
import HostSupport
import Primitives

/// A `leasehold watch` of this user, as the other commands find it: by its data directory in the usual place.
struct LocalWatch {
  /// The small files that `watch` keeps beside its node's data.
  enum File: String, CaseIterable {
    /// The folder's path, and its inode with its time of birth.
    case root, identity
    /// Exists once the user has agreed to deletions.
    case agreed
    case flags = "leasehold.yaml"
    /// A sentence for `why`.
    case firstPass = "first-pass"
    /// `count` or `pause`.
    case downtime
    /// The wall time at which the machine was shutting down.
    case shutdown
    /// The name of the systemd unit.
    case unit
  }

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
  var root: String? { self[.root] }
  var isRunning: Bool { LocalSidecar.accepts(path: apiPath) }

  func path(_ file: File) -> String { "\(dataDirectory)/\(file.rawValue)" }
  subscript(file: File) -> String? { try? WholeFile.text(path(file), maxBytes: Limits.maxConfigFileBytes) }

  /// Writes only what has changed, so a start on a full disk gets by. Nil removes the file.
  func write(_ file: File, _ text: String?) throws(CommandFailure) {
    guard self[file] != text else { return }
    let failure =
      if let text { WholeFile.replace(path(file), with: Array(text.utf8)) } else { WholeFile.remove(path(file)) }
    if let failure { throw CommandFailure(failure) }
  }

  /// The same for a file without which the watch still works.
  func note(_ file: File, _ text: String?) {
    do { try write(file, text) } catch { Console.complain("not recorded for the next start: \(error)") }
  }

  /// They need not be running.
  static var all: [LocalWatch] { all(in: usualPlace) }

  static func all(in place: String?) -> [LocalWatch] {
    guard let place, let names = try? FileManager.default.contentsOfDirectory(atPath: place) else {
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
