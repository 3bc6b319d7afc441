import ArgumentParser
import CacheSidecar
import CacheTools
import CacheToolsCore
import Glibc
import HostSupport
import Primitives
import Synchronization

/// Set by the signal handlers of `JanitorCommand`.
private let stopRequested = Atomic<Bool>(false)

struct JanitorCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "janitor",
    abstract: "Delete the files of evicted entries, in a directory, in an S3 bucket or by a command, and acknowledge.",
    discussion: """
      It acknowledges an absent file only while other files of the cache are found where --root and --layout lead; until \
      then evictions wait. It also measures the disk for policies with size=free=15%. Not for bazel-remote, which must not \
      lose files behind its back.
      """)

  @Option(help: "The cache's name (default: $LEASEHOLD_CACHE).")
  var cache: String?
  @Option(help: "The cache's directory. Nothing outside of it is ever touched.")
  var root: String?
  @OptionGroup var bucket: BucketOptions
  @Option(
    help: ArgumentHelp(
      "For any other store: a shell command that deletes the keys on its standard input, one a line. Exit code 0 acknowledges; "
        + "after any other they come again.", valueName: "command"))
  var exec: String?
  @Flag(help: "With --exec: each key ends with a NUL byte instead of a line break.")
  var null = false
  @Option(help: "The sidecar's event socket. If several nodes share the cache: that of each (repeatable).")
  var events = [LocalSidecar.eventSocket]
  @Option(help: "The subscriber's name (default: janitor-CACHE; with --s3 or --exec janitor-CACHE-s3 or -exec).")
  var name: String?
  @Option(help: "Where a key's file is: '{key}', '{key:0:2}/{key}', nginx, bazel-disk, bazel-remote, buildgrid.")
  var layout: String = "{key}"
  @Option(help: "How long a file stays in the trash, to be brought back by a cancel.")
  var grace: String = Self.defaultGrace
  @Option(
    help: ArgumentHelp(
      "Compare the folder or bucket with the entries this often: adopt unknown files, forget absent ones, correct sizes. Then "
        + "every unused file there is deleted, also one that was never reported.", valueName: "duration"))
  var adoptEvery: String?
  @Option(
    help: ArgumentHelp(
      "With --s3: report uses from the bucket's server access logs, which the store delivers to this place. The cache's policy "
        + "needs late=2d.", valueName: "bucket[/prefix]"))
  var accessLog: String?
  @Option(help: "What an entry is: a file, or a directory at depth=N or with marker=NAME.")
  var unit: String = "file"
  @Option(
    help: ArgumentHelp("Never delete files of this name, or below folders of it (repeatable).", valueName: "glob"))
  var exclude: [String] = []
  @Flag(help: "A newer access or change time does not count as use; a newer modification time does.")
  var ignoreTimes = false
  @Flag(help: "Keep folders that become empty, for a server that does not create folders.")
  var keepFolders = false
  @Flag(help: "The cache was emptied on purpose: the files of its present entries may be absent.")
  var emptied = false
  @Flag(help: "Say what would be deleted, delete nothing.")
  var dryRun = false
  @Flag(help: "Log each file.")
  var verbose = false

  private static let defaultGrace = "2m"

  func validate() throws {
    if exec == nil { try bucket.validate(root: root) }
    if exec != nil, root != nil || bucket.s3 != nil || dryRun || emptied || layout != "{key}" {
      throw ValidationError(
        "--exec gets the keys as they are: leave out --root, --s3, --layout, --emptied and --dry-run")
    }
    if accessLog != nil, bucket.s3 == nil { throw ValidationError("--access-log belongs to --s3") }
    if exec == nil, null { throw ValidationError("--null belongs to --exec") }
    if root == nil, grace != Self.defaultGrace || keepFolders {
      let store = exec == nil ? "a bucket" : "a command"
      throw ValidationError("\(store) has neither a trash nor folders: leave out --grace and --keep-folders")
    }
    if exec != nil, adoptEvery != nil { throw ValidationError("--adopt-every needs --root or --s3") }
    if root == nil, unit != "file" || !exclude.isEmpty || ignoreTimes {
      throw ValidationError("--unit, --exclude and --ignore-times need --root")
    }
    if root == nil, events.count > 1 {
      throw ValidationError(
        "a janitor with \(exec == nil ? "--s3" : "--exec") serves one event socket: start one for each --events")
    }
  }

  func run() throws {
    let cache = try CacheOptions.name(cache)
    let layout = try JanitorLayout(layout)
    try Self.check(cache, at: events)
    let emptiedAt = emptied ? wallMilliseconds() : nil
    signal(SIGPIPE, SIG_IGN)
    for number in [SIGTERM, SIGINT] { signal(number) { _ in stopRequested.store(true, ordering: .relaxed) } }
    if let root {
      var program = JanitorProgram(cache: cache, root: root, eventSocketPath: events[0], name: name)
      try configure(&program.folder)
      program.emptiedAtMilliseconds = emptiedAt
      program.isVerbose = verbose
      try work(on: cache) { isStopped, report, connected throws(JanitorError) in
        try JanitorGroup(program, eventSocketPaths: events)
          .run(isStopped: isStopped, report: report, connected: connected)
      }
    } else if let exec {
      try work(on: cache) { isStopped, report, connected throws(JanitorError) in
        var connection = JanitorConnection(
          CommandJanitor.connection(socketPath: events[0], name: name ?? "janitor-\(cache)-exec"),
          janitor: CommandJanitor(
            cache: cache, command: exec, endsKeysWithNUL: null, isVerbose: verbose, report: report),
          report: report, connected: connected)
        _ = try connection.run(isStopped: isStopped)
      }
    } else if let client = try bucket.client(for: accessLog == nil ? .upkeep : .loggedUpkeep) {
      var program = BucketProgram(cache: cache, eventSocketPath: events[0], name: name, layout: layout)
      program.emptiedAtMilliseconds = emptiedAt
      program.adoptEveryMilliseconds = try adoptEveryMilliseconds()
      program.logs = try accessLog.flatMap(bucket.logs)
      program.isDryRun = dryRun
      program.isVerbose = verbose
      try work(on: cache) { isStopped, report, connected throws(JanitorError) in
        _ = try program.run(client, isStopped: isStopped, report: report, connected: connected)
      }
    }
  }

  private func configure(_ folder: inout FolderSettings) throws {
    guard let milliseconds = DurationText.milliseconds(grace) else {
      throw CommandFailure("--grace '\(grace)' is not a valid duration (examples: 30s, 2m, 1h)")
    }
    guard let parsed = FolderSettings.Unit(unit), parsed == .file || layout == "{key}" else {
      throw CommandFailure("--unit '\(unit)' is not valid: write \(FolderSettings.Unit.forms), and no --layout with it")
    }
    folder.adoptEveryMilliseconds = try adoptEveryMilliseconds()
    (folder.layout, folder.graceMilliseconds, folder.unit, folder.excluded) = (layout, milliseconds, parsed, exclude)
    (folder.keepsFolders, folder.ignoresTimes, folder.isDryRun) = (keepFolders, ignoreTimes, dryRun)
  }

  private func adoptEveryMilliseconds() throws -> Int64? {
    guard let adoptEvery else { return nil }
    guard let milliseconds = FolderSettings.interval(adoptEvery) else {
      throw CommandFailure("--adopt-every '\(adoptEvery)' is not a valid duration from 1s on (example: 6h)")
    }
    return milliseconds
  }

  /// Refuses a cache that a sidecar does not have. A sidecar that is down cannot tell.
  private static func check(_ cache: String, at sockets: [String]) throws(CommandFailure) {
    if let reason = sockets.lazy.compactMap({ UnknownCache.reason(cache, eventSocketPath: $0) }).first {
      throw CommandFailure(reason, code: .unknown)
    }
  }

  /// Runs a janitor, and tells systemd how it does.
  private func work(
    on cache: String,
    _ run: (
      _ isStopped: () -> Bool, _ report: @escaping (String) -> Void, _ connected: @escaping () -> Void
    ) throws(JanitorError) -> Void
  ) throws {
    let status = JanitorStatus()
    do throws(JanitorError) {
      try run(
        {
          let isStopped = stopRequested.load(ordering: .relaxed)
          if isStopped { status?.stop() } else { status?.look() }
          return isStopped
        },
        { line in
          Self.report(line)
          status?.note(line)
        },
        { [events] in
          // The sidecar may have been down at the start. This only warns, because a reload may still add the cache.
          do throws(CommandFailure) { try Self.check(cache, at: events) } catch { Self.report(error.description) }
          status?.connected()
        })
    } catch {
      status?.fail(error)
      if case .notPermitted(let reason) = error { throw CommandFailure(reason, code: .notPermitted) }
      throw error
    }
  }

  /// Prints a line so that it appears at once, even in a file or a pipe.
  private static func report(_ line: String) {
    print(line)
    fflush(nil)
  }
}
