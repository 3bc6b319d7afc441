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
import LeaseholdEntryCommands
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import Synchronization

/// Set by the signal handlers of `ImportCommand`.
private let stopRequested = Atomic<Bool>(false)

package struct ImportCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "import",
    abstract: "Register the blobs of a folder, a bucket or a list.",
    discussion: """
      Each file's first lease is shortened by the time for which the file has already been unused, so the first \
      evictions do not wait for a whole TTL. On a terminal, the command shows how much would be evicted at once, \
      and asks. Of the units, it takes `file` and `uploads`. Entries that are already registered are not changed, \
      so you can safely run the command again. \
      Links are not followed. If several nodes share the cache, give --api once for \
      each node: every file is registered at the node that is responsible for its key.
      With -, the command reads a list of blobs from standard input, in the form of a server's GET /blobs, and takes \
      `written` as the last use. If anything would be evicted at once, it asks on the terminal, or needs --yes.
      """)

  @OptionGroup var options: CacheOptions
  @Option(help: "The cache's directory. It is only read.")
  var root: String?
  @OptionGroup var bucket: BucketOptions
  @Option(help: "How keys map to file paths: '{key}', '{key:0:2}/{key}', nginx, bazel-disk, bazel-remote or buildgrid.")
  var layout: Defaulted = Defaulted(standard: "{key}")
  @Option(help: "Register at most this many files per second (0: no limit).")
  var rate: Int = 20_000
  @Option(help: ArgumentHelp("Save the progress in this file, and resume from it on the next run.", valueName: "file"))
  var state: String?
  @OptionGroup var folder: FolderOptions
  @Flag(help: "Show what would be registered and how much would be evicted at once, but register nothing.")
  var dryRun = false
  @Flag(name: [.short, .long], help: "Do not ask.")
  var yes = false
  @Argument(help: ArgumentHelp("Read a list of blobs from standard input, in place of --root or --s3.", valueName: "-"))
  var list: String?

  private static let filesPerRequest = 1_000
  /// So many names show whether they are encoded keys.
  private static let sampledNames: Int = 10_000

  package init() {}

  package func validate() throws {
    if list == nil { try bucket.validate(root: root) } else { try validateList() }
    if rate < 0 { throw ValidationError("--rate must be 0 or more") }
    if !["file", FolderSettings.uploadsUnit].contains(folder.unit.defaultValueDescription) {
      throw ValidationError(
        "an import registers files, so its --unit is file or uploads; `leasehold watch` supports the other units")
    }
  }

  private func validateList() throws {
    guard list == "-" else {
      throw ValidationError("name a folder with --root, or give a list on standard input, as in `import - <FILE`")
    }
    let namesPlace: Bool = root != nil || bucket.s3 != nil || bucket.endpoint != nil
    guard !namesPlace, layout.given == nil, state == nil, folder.flagGroups.isEmpty else {
      throw ValidationError(
        "a list has its own keys and times: leave out the flags for a folder or a bucket, and --state")
    }
  }

  /// Where the blobs are found.
  private enum Source {
    case folder
    case bucket(BucketClient)
    case list(BlobListFeed)
  }

  private mutating func source() async throws -> Source {
    if let client = try bucket.client() { return .bucket(client) }
    guard let root else {
      // Reports a wrong cache or address before the list is read.
      try await options.chooseCache()
      return .list(try BlobListFeed(cache: try options.name()))
    }
    if let reason = RootGuard.foreignIndex(in: root) { throw CommandFailure("\(root): \(reason)") }
    if layout.given == nil { try await refuseEncodedNames(in: root) }
    return .folder
  }

  /// A server that names a file after its encoded key would never be asked to delete it.
  private func refuseEncodedNames(in root: String) async throws {
    var feed: any ImportFeed = try feed(.folder, after: [], nil)
    let lines = try await feed.next(maxFiles: Self.sampledNames, now: wallMilliseconds())?.lines ?? []
    let encoded: [String] = lines.compactMap(\.key.text).filter { $0.uppercased().contains("%2F") }
    guard let first = encoded.first, 2 * encoded.count > lines.count else { return }
    throw CommandFailure(
      """
      \(root): most names contain %2F, such as \(first), so they are not the keys. Import the server's list instead: \
      `curl -f --unix-socket SOCKET http://localhost/blobs | leasehold import -`. If the names are the keys, give \
      --layout '{key}'
      """)
  }

  package mutating func run() async throws {
    let store: Source = try await source()
    if dryRun { return try await rehearse(store) }
    // Reports a wrong cache or address before the walk begins.
    let owners = try await findOwners()
    let progress = ImportProgress(isJSON: options.json)
    let (position, after) = try start(in: store, progress)
    if !yes, Console.hasPerson || list != nil { try await ask(owners, store, after: after) }
    Self.catchSignals()
    var feed = try feed(store, after: after, progress)
    progress.begin()
    try await register(&feed, owners, position, progress)
    try summarize(feed, isWhole: after.isEmpty, progress)
    try checkEnd(of: feed)
    try position?.remove()
  }

  /// The list of files needs no sidecar.
  private mutating func rehearse(_ store: Source) async throws {
    let progress = ImportProgress(isJSON: options.json)
    var preview: ImportPreview?
    var failure = ""
    do {
      let owners = try await findOwners()
      preview = try await ImportPreview(owners, of: options, root: root)
    } catch {
      failure = "\(error)"
    }
    let after = try start(in: store, progress).after
    Self.catchSignals()
    var feed = try feed(store, after: after, progress)
    while !stopRequested.load(ordering: .relaxed),
      let batch = try await feed.next(maxFiles: Self.filesPerRequest, now: wallMilliseconds())
    {
      progress.show(batch)
      preview?.add(batch)
    }
    try summarize(feed, isWhole: after.isEmpty, progress)
    if let preview { _ = preview.show() } else { Console.warn("how much would be evicted is not known: \(failure)") }
    try checkEnd(of: feed)
  }

  private func ask(_ owners: ShareOwners, _ store: Source, after: FolderPath) async throws {
    var preview = try await ImportPreview(owners, of: options, root: root)
    var feed = try feed(store, after: after, nil)
    while let batch = try await feed.next(maxFiles: Self.filesPerRequest, now: wallMilliseconds()) {
      preview.add(batch)
    }
    guard preview.show() else { return }
    if after.isEmpty { try warnOfIdlePatterns(in: feed) }
    // The list has used up standard input.
    let canAsk: Bool = list == nil || Console.readFromTerminal()
    guard canAsk, Console.asks("Import the files?") else {
      throw CommandFailure("nothing was imported; answer y, or give --yes to import without the question")
    }
  }

  private mutating func findOwners() async throws -> ShareOwners {
    try await options.chooseCache()
    return try await ShareOwners(options.clients(), of: options)
  }

  private static func catchSignals() {
    for number in [SIGTERM, SIGINT] { signal(number) { _ in stopRequested.store(true, ordering: .relaxed) } }
  }

  private func start(
    in store: Source, _ progress: ImportProgress
  ) throws -> (position: ImportPosition?, after: FolderPath) {
    let place = if case .bucket(let client) = store { "\(client.place)" } else { resolvedPath(root ?? "") }
    let name = try options.name()
    let position = state.map { ImportPosition(path: $0, subject: "\(name) \(layout.defaultValueDescription) \(place)") }
    let after = FolderPath(names: try position?.load() ?? [])
    if !after.isEmpty { progress.note("resuming after \(after.pathText)") }
    return (position, after)
  }

  /// `isWhole`: the walk has not resumed an earlier one.
  private func summarize(_ feed: any ImportFeed, isWhole: Bool, _ progress: ImportProgress) throws {
    let isInterrupted = stopRequested.load(ordering: .relaxed)
    progress.finish(feed.skipped, isInterrupted: isInterrupted, isDryRun: dryRun)
    if let doubt = feed.skipped.doubt {
      let remedy = ". What is left out never expires: if all files here are uploads, give --unit uploads"
      progress.complain(try settings().takesEveryName ? doubt : doubt + remedy)
    }
    if let path = feed.skipped.foreign.first,
      let advice = try JanitorLayout(layout.defaultValueDescription).advice(forPath: path)
    {
      progress.complain(advice)
    }
    guard isWhole, !isInterrupted else { return }
    if progress.files == 0 {
      Console.warn("\(root ?? (list == nil ? "this place in the bucket" : "the list")) has no file to import")
    }
    try warnOfIdlePatterns(in: feed)
  }

  private func warnOfIdlePatterns(in feed: any ImportFeed) throws {
    for warning in folder.warningsOfIdlePatterns(in: [(try settings(), feed.matchedPatterns)]) {
      Console.complain(warning.printable)
    }
  }

  private func checkEnd(of feed: any ImportFeed) throws {
    if stopRequested.load(ordering: .relaxed) { throw ExitCode(130) }
    if feed.skipped.unreadable > 0 { throw ExitCode(CommandFailure.Code.failed.rawValue) }
  }

  private func settings() throws -> FolderSettings {
    var settings = FolderSettings(root: root ?? "")
    settings.layout = layout.defaultValueDescription
    try folder.apply(to: &settings)
    if root != nil { settings.anchorExcludedPaths() }
    return settings
  }

  /// The walk before the question has no `progress`: the next one reports the same.
  private func feed(_ store: Source, after: FolderPath, _ progress: ImportProgress?) throws -> any ImportFeed {
    if case .list(let blobs) = store { return blobs }
    let rules = FolderRules(try settings(), includeWins: true)
    if case .bucket(let client) = store {
      return try BucketListing(client, rules, after: after.isEmpty ? nil : Bytes(after))
    }
    let root = try FolderRoot(path: rules.settings.root)
    if !folder.ignoresTimes, root.mount.recording == .never {
      progress?.complain(
        """
        \(root.path) is mounted with noatime, so reads leave no trace: all files count as used now (with \
        --ignore-times, as last used when they were written)
        """
      )
    }
    if let progress, progress.wantsTotal, !dryRun { progress.total = Self.count(root, rules, after: after) }
    return try ImportSource(root, rules, after: after) { progress?.complain($0) }
  }

  private func register(
    _ source: inout any ImportFeed, _ owners: ShareOwners, _ position: ImportPosition?, _ progress: ImportProgress
  ) async throws {
    let begun = ContinuousClock.now
    // At most a second's worth of files per request.
    let size = rate == 0 ? Self.filesPerRequest : max(1, min(rate, Self.filesPerRequest))
    var sent = 0
    while !stopRequested.load(ordering: .relaxed),
      let batch = try await source.next(maxFiles: size, now: wallMilliseconds())
    {
      if batch.files > 0 { progress.add(try await send(batch, to: owners), batch, old: owners.oldCount(in: batch)) }
      try position?.save(batch.position)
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
