import ArgumentParser
import CacheSidecar
import CommandSupport
import FolderCommands
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Janitors
import LeaseholdAdapters
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NodeChoice
import Primitives
import Synchronization

/// Set by the signal handlers of `JanitorCommand`.
private let stopRequested = Atomic<Bool>(false)

package struct JanitorCommand: ParsableCommand {
  /// A value of `--events`. The user may also name the default, to rule out another node.
  struct Socket: ExpressibleByArgument {
    static let usual = Socket(path: LocalSidecar.eventSocket, isGiven: false)

    var path: String
    var isGiven = true

    var defaultValueDescription: String { path }
  }

  package static let configuration = CommandConfiguration(
    commandName: "janitor",
    abstract: "Delete evicted blobs from a folder or another store.",
    discussion: """
      If the file of an evicted entry is missing, the janitor acknowledges the eviction only if it finds other \
      files of the cache at the paths that --root and --layout give. Otherwise evictions wait. The janitor also \
      measures the disk's free space for policies such as size=free=15%. Do not use it for bazel-remote, whose \
      files must not be deleted by another program.
      """)

  @Option(help: "The cache's name (default: $LEASEHOLD_CACHE).")
  var cache: String?
  @Option(help: "The cache's directory. Nothing outside of it is ever touched.")
  var root: String?
  @OptionGroup var bucket: BucketOptions
  @Option(
    help: ArgumentHelp(
      """
      For any other kind of storage: a shell command that reads keys from its standard input, one per line, and \
      deletes them. Exit code 0 acknowledges the evictions. After any other exit code, the keys are delivered \
      again.
      """, valueName: "command"))
  var exec: String?
  @Flag(help: "With --exec: each key ends with a NUL byte instead of a line break.")
  var null = false
  @Option(
    name: .customLong("events"),
    help: """
      The sidecar's event socket. If several nodes share the cache, give this option once for each node. Without it, \
      a node that runs in the working directory comes before the default.
      """)
  var sockets = [Socket.usual]
  @Option(
    help: "The subscriber's name (default: janitor-CACHE; janitor-CACHE-s3 with --s3; janitor-CACHE-exec with --exec).")
  var name: String?
  @Option(help: "How keys map to file paths: '{key}', '{key:0:2}/{key}', nginx, bazel-disk, bazel-remote or buildgrid.")
  var layout: String = "{key}"
  @Option(
    help: "How long a deleted file stays in the trash. It is restored if its eviction is cancelled within this time.")
  var grace: String = FolderSettings.defaultGrace
  @Option(
    help: ArgumentHelp(
      """
      At this interval, compare the folder or bucket with the registered entries: register unknown files, drop \
      entries whose files are missing, and correct sizes. With this option every unused file is eventually \
      deleted, even a file that was never reported.
      """, valueName: "duration"))
  var adoptEvery: String?
  @Option(
    help: ArgumentHelp(
      """
      With --s3: report uses from the bucket's server access logs, which the S3 server delivers to this \
      location. The cache's policy needs late=2d.
      """, valueName: "bucket[/prefix]"))
  var accessLog: String?
  @OptionGroup var rules: FolderOptions
  @Option(
    help: """
      With --adopt-every: whether to recognise the caches of known tools, and delete only whole entries as each \
      tool defines them: auto, on or off.
      """)
  var tools = "auto"
  @Flag(help: "With --unit: also delete directories that contain a checkout.")
  var deleteCheckouts = false
  @Flag(help: "Keep all folders that become empty, also those that uploads have made.")
  var keepFolders = false
  @Flag(help: "Confirm that the cache was emptied on purpose, so the files of its current entries may be missing.")
  var emptied = false
  @Flag(help: "Show what would be deleted, but delete nothing.")
  var dryRun = false
  @Flag(help: "Log each file.")
  var verbose = false

  private var events: [String] { sockets.map(\.path) }

  package init() {}

  package func validate() throws {
    if exec == nil { try bucket.validate(root: root) }
    if exec != nil, root != nil || bucket.s3 != nil || dryRun || emptied || layout != "{key}" {
      throw ValidationError(
        "--exec gets the keys as they are: leave out --root, --s3, --layout, --emptied and --dry-run")
    }
    if accessLog != nil, bucket.s3 == nil { throw ValidationError("--access-log can only be used with --s3") }
    if exec == nil, null { throw ValidationError("--null can only be used with --exec") }
    if root == nil, grace != FolderSettings.defaultGrace || keepFolders {
      let store = exec == nil ? "a bucket" : "a command"
      throw ValidationError("\(store) has neither a trash nor folders: leave out --grace and --keep-folders")
    }
    if exec != nil, adoptEvery != nil { throw ValidationError("--adopt-every needs --root or --s3") }
    let hasPatterns = !rules.exclude.isEmpty || !rules.include.isEmpty
    if root == nil, rules.unit.defaultValueDescription != "file" || hasPatterns || rules.ignoresTimes || deleteCheckouts
    {
      throw ValidationError("--unit, --exclude, --include, --delete-checkouts and --ignore-times need --root")
    }
    if let url = events.first(where: { $0.hasPrefix("http://") || $0.hasPrefix("https://") }) {
      throw ValidationError(
        "--events \(url) is not a Unix socket: run `leasehold sidecar` on this machine, and name its events.sock; "
          + "`leasehold cluster attach` prepares it")
    }
    if root == nil, events.count > 1 {
      throw ValidationError(
        "a janitor with \(exec == nil ? "--s3" : "--exec") serves one event socket: start one for each --events")
    }
  }

  package mutating func run() throws {
    Console.warnOfUnreadVariables()
    if !sockets[0].isGiven { sockets[0].path = try findSocket() }
    let program = try program()
    try Self.check(program.cache, at: events)
    signal(SIGPIPE, SIG_IGN)
    for number in [SIGTERM, SIGINT] { signal(number) { _ in stopRequested.store(true, ordering: .relaxed) } }
    let (client, logs) = (
      try bucket.client(for: accessLog == nil ? .upkeep : .loggedUpkeep), try accessLog.flatMap(bucket.logs)
    )
    let status = JanitorStatus()
    let control = control(of: program.cache, status)
    do throws(JanitorError) {
      if let exec {
        let janitor = CommandJanitor(
          command: exec, endsKeysWithNUL: null, isVerbose: verbose, report: control.report)
        try program.run(janitor, control)
      } else if let client {
        try program.run(client, logs: logs, control)
      } else {
        try JanitorGroup(program, eventSocketPaths: events).run(control)
      }
    } catch {
      status?.fail(error)
      if case .notPermitted(let reason) = error { throw CommandFailure(reason, code: .notPermitted) }
      throw error
    }
  }

  private func findSocket() throws -> String {
    let search = NodeSearch.settled(NodeQuestion(.events), cache: try CacheOptions.name(cache))
    search.announce()
    if search.node.state != .running, let absence = search.absence { Console.warn(absence) }
    return search.node.eventSocket
  }

  private func program() throws -> JanitorProgram {
    var program = JanitorProgram(cache: try CacheOptions.name(cache), root: root ?? "", eventSocketPath: events[0])
    (program.name, program.isVerbose, program.emptiedAtMilliseconds) = (
      name, verbose, emptied ? wallMilliseconds() : nil
    )
    var folder = program.folder
    folder.layout = try JanitorLayout(layout).description
    folder.keepsFolders = keepFolders
    folder.isDryRun = dryRun
    folder.deletesCheckouts = deleteCheckouts
    folder.adopts = adoptEvery != nil
    do {
      try rules.apply(
        to: &folder, with: [("grace", grace), ("tools", tools)] + (adoptEvery.map { [("adopt-every", $0)] } ?? []))
    } catch {
      throw CommandFailure("--\(error.field): \(error.detail)")
    }
    folder.anchorExcludedPaths()
    program.folder = folder
    return program
  }

  /// Refuses a cache that a sidecar does not have. A sidecar that is down cannot tell.
  private static func check(_ cache: String, at sockets: [String]) throws(CommandFailure) {
    if let reason = sockets.lazy.compactMap({ IndexClient.refusal(of: cache, at: $0) }).first {
      throw CommandFailure(reason, code: .unknown)
    }
  }

  /// Also tells systemd how the janitor does.
  private func control(of cache: String, _ status: JanitorStatus?) -> JanitorProgram.Control {
    JanitorProgram.Control {
      let isStopped = stopRequested.load(ordering: .relaxed)
      if isStopped { status?.stop() } else { status?.look() }
      return isStopped
    } report: { line in
      Console.say(line)
      status?.note(line)
    } connected: { [events] in
      // The sidecar may have been down at the start. This only warns, because a reload may still add the cache.
      do throws(CommandFailure) { try Self.check(cache, at: events) } catch { Console.say(error.description) }
      status?.connected()
    }
  }
}

extension JanitorCommand.Socket {
  init?(argument: String) { self.init(path: argument) }
}
