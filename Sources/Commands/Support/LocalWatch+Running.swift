import FolderCommands
import FolderCore
import HostSupport

extension LocalWatch {
  var isRunning: Bool { LocalSidecar.accepts(path: apiPath) }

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
