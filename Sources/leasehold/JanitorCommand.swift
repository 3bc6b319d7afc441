import ArgumentParser
import CacheSidecar
import CacheTools
import Glibc
import HostSupport
import Primitives
import Synchronization

/// Set by the signal handlers of `JanitorCommand`.
private let stopRequested = Atomic<Bool>(false)

struct JanitorCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "janitor",
    abstract: "Delete the files of evicted entries, in a directory or an S3 bucket, safely, and acknowledge.",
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
  @Option(help: "The sidecar's event socket. If several nodes share the cache: that of each (repeatable).")
  var events: [String]
  @Option(help: "The subscriber's name (default: janitor-CACHE; with --s3 janitor-CACHE-s3).")
  var name: String?
  @Option(help: "Where a key's file is: '{key}', '{key:0:2}/{key}', nginx, bazel-disk, bazel-remote, buildgrid.")
  var layout: String = "{key}"
  @Option(help: "How long a file stays in the trash, to be brought back by a cancel.")
  var grace: String = Self.defaultGrace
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
    try bucket.validate(root: root)
    if root == nil, grace != Self.defaultGrace || keepFolders {
      throw ValidationError("a bucket has neither a trash nor folders: leave out --grace and --keep-folders")
    }
    if root == nil, events.count > 1 {
      throw ValidationError("a janitor with --s3 serves one event socket: start one for each --events")
    }
  }

  func run() throws {
    let cache = try CacheOptions.name(cache)
    let layout = try JanitorLayout(layout)
    let emptiedAt = emptied ? WallClock.milliseconds() : nil
    signal(SIGPIPE, SIG_IGN)
    for number in [SIGTERM, SIGINT] { signal(number) { _ in stopRequested.store(true, ordering: .relaxed) } }
    if let root {
      var program = JanitorProgram(cache: cache, root: root, eventSocketPath: events[0], name: name)
      program.layout = layout
      program.graceMilliseconds = try graceMilliseconds()
      program.keepsFolders = keepFolders || layout.keepsFolders
      program.emptiedAtMilliseconds = emptiedAt
      program.isDryRun = dryRun
      program.isVerbose = verbose
      try work { isStopped, report, connected throws(JanitorError) in
        try JanitorGroup(program, eventSocketPaths: events)
          .run(isStopped: isStopped, report: report, connected: connected)
      }
    } else if let client = try bucket.client() {
      var program = BucketProgram(cache: cache, eventSocketPath: events[0], name: name, layout: layout)
      program.emptiedAtMilliseconds = emptiedAt
      program.isDryRun = dryRun
      program.isVerbose = verbose
      try work { isStopped, report, connected throws(JanitorError) in
        _ = try program.run(client, isStopped: isStopped, report: report, connected: connected)
      }
    }
  }

  private func graceMilliseconds() throws -> Int64 {
    guard let milliseconds = DurationText.milliseconds(grace) else {
      throw CommandFailure("--grace '\(grace)' is not a valid duration (examples: 30s, 2m, 1h)")
    }
    return milliseconds
  }

  /// Runs a janitor, and tells systemd how it does.
  private func work(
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
        }, { status?.connected() })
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
