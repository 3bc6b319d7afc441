import CommandSupport
import HostSupport
import Primitives

extension LocalWatch {
  /// The running watch of this cache. Without a name: the only one, or the one of this path, or of the working directory.
  package static func find(cache: String?, path: String? = nil) throws(CommandFailure) -> LocalWatch? {
    let running = all.filter { (cache == nil || $0.cache == cache) && $0.isRunning }
    if !running.isEmpty, let path, path.hasPrefix("/"), let own = all.first(where: { $0.covers(path) }), !own.isRunning
    {
      throw CommandFailure(own.absence, code: .unavailable)
    }
    guard running.count > 1 else { return running.first }
    for here in [path ?? ".", "."] {
      if let own = running.first(where: { $0.covers(here) }) { return own }
    }
    let caches = running.map(\.cache).joined(separator: ", ")
    throw CommandFailure(
      "several folders are watched: choose one with --cache or LEASEHOLD_CACHE (\(caches))", code: .usage)
  }

  package func covers(_ path: String) -> Bool { root.flatMap(resolvedPath(path).path(below:)) != nil }

  /// Says that the watches of this cache, or all watches, have stopped, and how to start them.
  package static func absence(ofCache cache: String?) -> String {
    let stopped = all.filter { (cache == nil || $0.cache == cache) && $0.root != nil }
    return stopped.isEmpty ? "your watch has been removed" : stopped.map(\.absence).joined(separator: "; ")
  }
}
