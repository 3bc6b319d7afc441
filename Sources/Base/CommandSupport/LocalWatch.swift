import FoundationEssentials
import Glibc
import Primitives
import SystemCalls

/// A `leasehold watch` of this user, as the other commands find it: by its data directory in the usual place.
package struct LocalWatch: Sendable {
  /// The small files that `watch` keeps beside its node's data.
  package enum File: String, CaseIterable, Sendable {
    /// The folder's path, and its inode with its time of birth.
    case root, identity
    /// The path by which the user has named the folder, if that goes through a link.
    case link
    /// Exists once the user has agreed to deletions.
    case agreed
    /// The `Mount.identity` on which the user has agreed to them.
    case fileSystem = "file-system"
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

  package let cache: String
  package let dataDirectory: String

  package init(cache: String, dataDirectory: String) {
    self.cache = cache
    self.dataDirectory = dataDirectory
  }

  /// Nil for a user without a home.
  package static var usualPlace: String? {
    let environment = ProcessInfo.processInfo.environment
    if let state = environment["XDG_STATE_HOME"], state.hasPrefix("/") { return "\(state)/leasehold" }
    return environment["HOME"].flatMap { $0.hasPrefix("/") ? "\($0)/.local/state/leasehold" : nil }
  }

  package var apiPath: String { "\(dataDirectory)/api.sock" }
  package var address: String { "unix:\(apiPath)" }
  package var root: String? { self[.root] }

  package var isRunning: Bool { (try? LocalSocket.connected(to: apiPath).descriptor) != nil }

  /// Says that it has stopped, and what to type.
  package var absence: String {
    let start =
      systemctlCommand("start") ?? command
    return "\(root ?? cache) is not being watched: start it again with `\(start)`"
  }

  /// Nil if it has no unit.
  package func systemctlCommand(_ verb: String) -> String? {
    self[.unit].map { (UnitScope(of: $0).systemctl + [verb, $0.shellWord]).joined(separator: " ") }
  }

  /// The command of its last start.
  package var command: String {
    (["leasehold", "watch", root ?? cache] + (storedSettings?.flags ?? [])).map(\.shellWord).joined(separator: " ")
  }

  /// Nil before the first start.
  package var storedSettings: WatchSettings? { self[.flags].map(WatchSettings.init(stored:)) }

  package func path(_ file: File) -> String { "\(dataDirectory)/\(file.rawValue)" }
  package subscript(file: File) -> String? { try? WholeFile.text(path(file), maxBytes: Limits.maxConfigFileBytes) }

  /// Writes only what has changed, so a start on a full disk gets by. Nil removes the file.
  package func write(_ file: File, _ text: String?) throws(CommandFailure) {
    guard self[file] != text else { return }
    let failure =
      if let text { WholeFile.replace(path(file), with: Array(text.utf8)) } else { WholeFile.remove(path(file)) }
    if let failure { throw CommandFailure(failure) }
  }

  /// The same for a file without which the watch still works.
  package func note(_ file: File, _ text: String?) {
    do { try write(file, text) } catch { Console.complain("not recorded for the next start: \(error)") }
  }

  /// They need not be running.
  package static var all: [LocalWatch] { all(in: usualPlace) }

  package static func all(in place: String?) -> [LocalWatch] {
    guard let place, let names = try? FileManager.default.contentsOfDirectory(atPath: place) else {
      return []
    }
    return names.sorted().map { LocalWatch(cache: $0, dataDirectory: "\(place)/\($0)") }
  }
}
