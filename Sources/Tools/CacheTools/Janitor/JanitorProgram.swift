import HostSupport
import Primitives

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#endif

/// Runs `leasehold janitor`, except for parsing flags and handling signals.
package struct JanitorProgram: Sendable {
  package var cache: String
  package var root: String
  package var eventSocketPath: String
  /// The subscriber's name. The default is `janitor-CACHE`.
  package var name: String
  package var layout = JanitorLayout.plain
  package var graceMilliseconds: Int64 = 120_000
  package var keepsFolders = false
  /// The same as in `Janitor.Options`.
  package var emptiedAtMilliseconds: Int64?
  /// The same as in `Janitor.Options`.
  package var takesLeftovers = true
  package var isDryRun = false
  package var isVerbose = false
  /// A dry run ends when nothing has arrived for this long.
  package var dryRunQuietMilliseconds: Int64 = 2_000

  package init(cache: String, root: String, eventSocketPath: String, name: String? = nil) {
    self.cache = cache
    self.root = root
    self.eventSocketPath = eventSocketPath
    self.name = name ?? "janitor-\(cache)"
  }

  /// An absolute path, for readers of the janitor's reports in other places. Links are kept, because they may be
  /// changed to another folder.
  private var absoluteRoot: String {
    guard !root.hasPrefix("/"), let folder = getcwd(nil, 0) else { return root }
    defer { free(folder) }
    return "\(String(cString: folder))/\(root)"
  }

  /// Runs until `isStopped` returns true, on the calling thread. This must be the only thread if root has to become the
  /// directory's owner. `report` prints one line. `connected` is called whenever the sidecar has accepted the
  /// subscription. Throws errors that make a janitor impossible.
  ///
  /// A dry run subscribes under its own name, so that it shows the pending evictions even beside a working janitor. It
  /// acknowledges nothing, and its name is removed at the end.
  package func run(
    isStopped: () -> Bool, report: @escaping (String) -> Void, connected: @escaping () -> Void = {}
  ) throws(JanitorError) -> Janitor.Totals {
    if let reason = CacheDirectory.refusal(of: root) { throw .unsuitable(root, reason) }
    try JanitorUser.assume(ownerOf: root)
    var options = Janitor.Options(cache: cache)
    options.layout = layout
    options.graceMilliseconds = graceMilliseconds
    options.keepsFolders = keepsFolders
    options.emptiedAtMilliseconds = emptiedAtMilliseconds
    options.takesLeftovers = takesLeftovers
    options.isDryRun = isDryRun
    options.isVerbose = isVerbose
    let janitor = try Janitor(options, directory: CacheDirectory(path: absoluteRoot), report: report)
    var connection = JanitorConnection(
      JanitorConnection.Options(
        socketPath: eventSocketPath, name: isDryRun ? "\(name)-dry-run" : name,
        dryRunQuietMilliseconds: dryRunQuietMilliseconds),
      janitor: janitor, report: report, connected: connected)
    return try connection.run(isStopped: isStopped)
  }
}
