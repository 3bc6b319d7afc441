import DeliveryCore
import FolderCore
import FolderIO
import HostSupport

/// The settings of a janitor for a folder, a bucket or a command. Each `run` works on the calling thread until it is stopped,
/// and throws the errors that make a janitor impossible.
package struct JanitorProgram: Sendable {
  /// The janitor's contact with the process that runs it.
  package struct Control {
    /// Called several times a second.
    package var isStopped: () -> Bool
    /// Prints one line.
    package let report: (String) -> Void
    /// Called whenever the sidecar has accepted the subscription.
    let connected: () -> Void

    package init(
      isStopped: @escaping () -> Bool, report: @escaping (String) -> Void, connected: @escaping () -> Void = {}
    ) {
      (self.isStopped, self.report, self.connected) = (isStopped, report, connected)
    }
  }

  package let cache: String
  /// A bucket uses `layout`, `adopt-every` and `dry-run` of these.
  package var folder: FolderSettings
  package var eventSocketPath: String
  /// The subscriber's name, if it is not the usual one.
  package var name: String?
  /// The name ends when the janitor has been away for this long.
  package var expireMilliseconds: Int64?
  /// The wall time at which the cache was emptied by other means. Entries registered before need not have a file.
  package var emptiedAtMilliseconds: Int64?
  /// Whether this janitor empties the trash of earlier runs.
  package var takesLeftovers = true
  /// Nil for a separate janitor, which has no data directory, and judges its folder at each start.
  package var judgementFile: JudgementFile?
  package var mountFile: MountFile?
  package var remedyStep: Remedy.Step = { remedy in
    guard remedy.folder.isEmpty, let unit = remedy.unit else {
      return "make \(remedy.folder.pathText) a cache of its own"
    }
    return "start the janitor with --unit \(unit)"
  }
  /// The other folders on the command line that did not exist at the start.
  package var absentFolders: [String] = []
  package var isVerbose = false
  /// A dry run ends when nothing has arrived for this long.
  package var dryRunQuietMilliseconds: Int64 = 2_000

  /// The settings of a separate janitor, which only deletes what was reported.
  package init(cache: String, root: String, eventSocketPath: String) {
    (self.cache, self.eventSocketPath) = (cache, eventSocketPath)
    // An absolute path, for readers of the reports. Links are kept, because they may be changed to another folder.
    folder = FolderSettings(root: FileAccess.absolute(root))
    folder.kernel = .off
    folder.adopts = false
    // It has no data that could show that its set-up is new.
    folder.release = .v03
  }

  package var isDryRun: Bool { folder.isDryRun }

  /// If the kernel reports, the keys come from the folder itself.
  var evidence: RootEvidence {
    RootEvidence(emptiedAtMilliseconds: emptiedAtMilliseconds, isCertain: folder.kernel != .off)
  }

  package static func subscriber(of cache: String) -> String { CacheRoots.janitor(of: cache) }

  /// Cleans the folder. This must be the only thread if root has to become the folder's owner.
  @discardableResult
  package func run(_ control: Control) throws(JanitorError) -> JanitorTotals {
    try JanitorUser.assume(ownerOf: folder.root)
    let folder = try openFolder()
    folder.home = HomeDisk(of: folder.root, file: nil)
    if emptiedAtMilliseconds != nil { folder.home?.accept() }
    folder.judge()
    var janitor = try Janitor(self, folder, report: control.report)
    try janitor.beginDeleting()
    return try run(janitor, control)
  }

  package func openFolder() throws(JanitorError) -> CacheFolder {
    do { return try CacheFolder(folder) } catch {
      throw .directory(error.path, error.reason + (error.remedy.map { "; \($0)" } ?? ""))
    }
  }

  /// A dry run subscribes under a name of its own, so that it shows the pending evictions even beside a working janitor. It
  /// acknowledges nothing, and its name is removed at the end.
  @discardableResult
  package func run(_ store: some JanitorStore, in host: (any JanitorHost)? = nil, _ control: Control)
    throws(JanitorError) -> JanitorTotals
  {
    let name =
      (name ?? Self.subscriber(of: cache) + store.subscription.suffix) + (isDryRun ? SubscriberRole.dryRunSuffix : "")
    var connection = JanitorConnection(self, name: name, store, in: host, control)
    return try connection.run()
  }
}
