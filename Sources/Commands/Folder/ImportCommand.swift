import Adapters
import ArgumentParser
import CacheSidecar
import FolderCommands
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Janitors
import NIOHTTP1
import Primitives
import Synchronization

/// Set by the signal handlers of `ImportCommand`.
private let stopRequested = Atomic<Bool>(false)

struct ImportCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import",
    abstract:
      "Adopt an existing cache in a directory or an S3 bucket: register each file with its idle time.",
    discussion: """
      Each file's first lease is shortened by the time for which the file has already been unused, so the first \
      evictions do not wait for a whole TTL. Entries that are already registered are not changed, so you can \
      safely run the command again. Links are not followed. If several nodes share the cache, give --api once for \
      each node: every file is registered at the node that is responsible for its key.
      """)

  @OptionGroup var options: CacheOptions
  @Option(help: "The cache's directory. It is only read.")
  var root: String?
  @OptionGroup var bucket: BucketOptions
  @Option(help: "How keys map to file paths: '{key}', '{key:0:2}/{key}', nginx, bazel-disk, bazel-remote or buildgrid.")
  var layout: String = "{key}"
  @Option(help: "Register at most this many files per second (0: no limit).")
  var rate: Int = 20_000
  @Option(help: ArgumentHelp("Save the progress in this file, and resume from it on the next run.", valueName: "file"))
  var state: String?
  @OptionGroup var folder: FolderOptions
  @Flag(help: "Show what would be registered, but register nothing.")
  var dryRun = false

  private static let filesPerRequest = 1_000

  func validate() throws {
    try bucket.validate(root: root)
    if rate < 0 { throw ValidationError("--rate must be 0 or more") }
    if folder.unit.defaultValueDescription != "file" {
      throw ValidationError(
        "an import registers files, so its only --unit is file; `leasehold watch` supports the other units")
    }
  }

  mutating func run() async throws {
    for number in [SIGTERM, SIGINT] { signal(number) { _ in stopRequested.store(true, ordering: .relaxed) } }
    let store = try bucket.client()
    if let root, let reason = RootGuard.foreignIndex(in: root) { throw CommandFailure("\(root): \(reason)") }
    if !dryRun { try await options.chooseCache() }
    // Reports a wrong cache or address before the walk begins.
    let owners = dryRun ? nil : try await ShareOwners(options.clients(), of: options)
    let place = store.map { "\($0.place)" } ?? resolvedPath(root ?? "")
    let name = try options.name()
    let position = state.map { ImportPosition(path: $0, subject: "\(name) \(layout) \(place)") }
    let after = try position?.load() ?? []
    let progress = ImportProgress(isJSON: options.json)
    if !after.isEmpty { progress.note("resuming after \(FolderPath(names: after).pathText)") }
    var feed = try feed(store, after: FolderPath(names: after), progress)
    try await register(&feed, owners, position, progress)
    progress.finish(feed.skipped, isInterrupted: stopRequested.load(ordering: .relaxed), isDryRun: dryRun)
    if let doubt = feed.skipped.doubt { progress.complain(doubt) }
    if let path = feed.skipped.foreign.first, let advice = try JanitorLayout(layout).advice(forPath: path) {
      progress.complain(advice)
    }
    if stopRequested.load(ordering: .relaxed) { throw ExitCode(130) }
    if feed.skipped.unreadable > 0 { throw ExitCode(CommandFailure.Code.failed.rawValue) }
    try position?.remove()
  }

  private func feed(_ store: BucketClient?, after: FolderPath, _ progress: ImportProgress) throws -> any ImportFeed {
    var settings = FolderSettings(root: root ?? "")
    settings.layout = layout
    try folder.apply(to: &settings)
    if store == nil { settings.anchorExcludedPaths() }
    let rules = FolderRules(settings, includeWins: true)
    if let store { return try BucketListing(store, rules, after: after.isEmpty ? nil : Bytes(after)) }
    let root = try FolderRoot(path: settings.root)
    if !folder.ignoresTimes, root.mount.recording == .never {
      progress.complain(
        """
        \(root.path) is mounted with noatime, so reads leave no trace: all files count as used now (with \
        --ignore-times, as last used when they were written)
        """
      )
    }
    if progress.wantsTotal { progress.total = Self.count(root, rules, after: after) }
    return try ImportSource(root, rules, after: after, report: progress.complain)
  }

  private func register(
    _ source: inout any ImportFeed, _ owners: ShareOwners?, _ position: ImportPosition?, _ progress: ImportProgress
  ) async throws {
    let begun = ContinuousClock.now
    // At most a second's worth of files per request.
    let size = rate == 0 ? Self.filesPerRequest : max(1, min(rate, Self.filesPerRequest))
    var sent = 0
    while !stopRequested.load(ordering: .relaxed),
      let batch = try await source.next(maxFiles: size, now: wallMilliseconds())
    {
      if let owners {
        if batch.files > 0 { progress.add(try await send(batch, to: owners), batch, old: owners.oldCount(in: batch)) }
      } else {
        progress.show(batch)
      }
      if !dryRun { try position?.save(batch.position) }
      sent += batch.files
      if rate > 0 {
        let due = begun + .milliseconds(Int64(sent) * 1_000 / Int64(rate))
        if due > .now { try await Task.sleep(until: due, clock: .continuous) }
      }
    }
  }

  private func send(_ batch: ImportBatch, to owners: ShareOwners) async throws -> ImportAnswer {
    var sum = ImportAnswer()
    for (client, body) in owners.divide(batch) {
      let answer: ImportAnswer = try await client.persist(.POST, try options.path("/entries"), body: body) {
        stopRequested.load(ordering: .relaxed)
      }.decoded()
      sum.registered += answer.registered
      sum.known += answer.known
      sum.evicting += answer.evicting
    }
    return sum
  }

  /// The number of files in the walk.
  private static func count(_ root: FolderRoot, _ rules: FolderRules, after: FolderPath) -> Int {
    let count = Atomic(0)
    WalkQueue(root, rules) { walks in
      for walk in walks {
        walk.sortedAfter = after.isEmpty ? nil : after
        count.add(
          walk.lazy.prefix { _ in !stopRequested.load(ordering: .relaxed) }.count { $0.protection == nil },
          ordering: .relaxed)
      }
    }.run()
    return count.load(ordering: .relaxed)
  }
}

/// The answer to `POST …/entries`.
struct ImportAnswer: Decodable {
  var registered = 0
  var known = 0
  var evicting = 0
}
