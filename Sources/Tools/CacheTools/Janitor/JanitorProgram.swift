import CacheToolsCore
import HostSupport
import Primitives

/// Runs `leasehold janitor`, except for parsing flags and handling signals.
package struct JanitorProgram: Sendable {
  package var cache: String
  /// The janitor adopts files only if `adoptEveryMilliseconds` is set.
  package var folder: FolderSettings
  package var eventSocketPath: String
  /// The subscriber's name. The default is `janitor-CACHE`.
  package var name: String
  /// The same as in `Janitor.Options`.
  package var emptiedAtMilliseconds: Int64?
  /// The same as in `Janitor.Options`.
  package var takesLeftovers = true
  package var isVerbose = false
  /// A dry run ends when nothing has arrived for this long.
  package var dryRunQuietMilliseconds: Int64 = 2_000

  package init(cache: String, root: String, eventSocketPath: String, name: String? = nil) {
    self.cache = cache
    // An absolute path, for readers of the reports. Links are kept, because they may be changed to another folder.
    folder = FolderSettings(root: FileAccess.absolute(root))
    folder.kernel = .off
    self.eventSocketPath = eventSocketPath
    self.name = name ?? "janitor-\(cache)"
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
    let (root, isDryRun, adopts) = (folder.root, folder.isDryRun, folder.adoptEveryMilliseconds != nil)
    if let reason = adopts ? FolderGuard.refusal(of: folder) : CacheDirectory.refusal(of: root) {
      throw .unsuitable(root, reason)
    }
    try JanitorUser.assume(ownerOf: root)
    var options = Janitor.Options(cache: cache, folder)
    options.emptiedAtMilliseconds = emptiedAtMilliseconds
    options.takesLeftovers = takesLeftovers
    options.isVerbose = isVerbose
    var keeping = FolderKeeper.Options(cache: cache, eventSocketPath: eventSocketPath, settings: folder)
    (keeping.adopts, keeping.isEmptied) = (adopts, emptiedAtMilliseconds != nil)
    let janitor = try Janitor(
      options, directory: CacheDirectory(path: root, isReadOnly: isDryRun),
      keeper: isDryRun ? nil : FolderKeeper(keeping, report: report), report: report)
    var connection = JanitorConnection(
      JanitorConnection.Options(
        socketPath: eventSocketPath, name: isDryRun ? "\(name)-dry-run" : name,
        dryRunQuietMilliseconds: dryRunQuietMilliseconds),
      janitor: janitor, report: report, connected: connected)
    return try connection.run(isStopped: isStopped)
  }
}
