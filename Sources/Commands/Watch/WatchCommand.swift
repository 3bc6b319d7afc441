import ArgumentParser
import CacheSidecar
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Primitives
import Settings
import SidecarCore

/// `leasehold watch`: a node with one cache that has a root.
struct WatchCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "watch", abstract: "Keep a folder clean: what is used stays, and what is unused goes.",
    discussion: """
      The kernel reports which files are used. The first start shows what would go at once, and asks. While it runs, ls, why, \
      doctor, open and the other commands find it by themselves.
      """)

  @Argument(help: ArgumentHelp("The cache's folder.", valueName: "dir"))
  var folder: String
  @Option(help: ArgumentHelp("Delete what has been unused for this long.", valueName: "duration"))
  var ttl = TTL()
  @Option(help: ArgumentHelp("Above this size, such as 100GB, delete the least recently used.", valueName: "size"))
  var maxSize: String?
  @Option(help: ArgumentHelp("The same while less of the disk is free: 10% or 50GB.", valueName: "size"))
  var minFree: String?
  @Option(help: ArgumentHelp("The same while fewer of the disk's inodes are free: 5%.", valueName: "percent"))
  var minFreeInodes: String?
  @Option(
    help: "What an entry is: a file, a directory at depth=N or with marker=NAME, or the build folders of projects.")
  var unit = "file"
  @Option(
    help: ArgumentHelp("Never delete this path, or files and folders of this name (repeatable).", valueName: "glob"))
  var exclude: [String] = []
  @Option(
    help: ArgumentHelp(
      "How long a deleted entry stays in the trash, where `leasehold hit` restores it.", valueName: "duration"))
  var grace = FolderSettings.defaultGrace
  @Option(
    help: ArgumentHelp("Any other setting of a cache, such as silence=off (repeatable).", valueName: "name=value"))
  var set: [String] = []
  @Option(help: "The cache's name (default: the folder's).")
  var cache: String?
  @Option(help: "The folder for its data and its sockets (default: ~/.local/state/leasehold/NAME).")
  var dataDir: String?
  @Flag(name: [.short, .long], help: "Do not ask before the first deletions.")
  var yes = false
  @Flag(help: "Watch, and change nothing in the folder. `leasehold dry-run` and the page show what would go.")
  var dryRun = false

  /// Only a TTL that the user has typed replaces an override.
  struct TTL: ExpressibleByArgument {
    var given: String?
    var defaultValueDescription: String { DurationText.text(milliseconds: CachePolicy.defaultTTLMilliseconds) }

    init() {}
    init(argument: String) { given = argument }
  }

  /// A holiday does not empty the cache, but an abandoned folder empties in the end.
  private static let defaultPause: [CachePolicy.Setting] = [("silence", "1d"), ("max-silence", "30d")]
  /// A workstation has less memory to spare than a server, so changes are stored in smaller commits.
  private static let commitAfterLogBytes = 16 << 20

  func validate() throws {
    if let wrong = set.first(where: { !$0.contains("=") }) {
      throw ValidationError("--set '\(wrong)' is not a valid setting (example: silence=1d)")
    }
  }

  func run() async throws {
    let root = resolvedPath(try FolderRoot(path: folder).path)
    let name = cache ?? Self.name(of: root)
    guard let data = dataDir.map(FileAccess.absolute) ?? LocalWatch.usualPlace.map({ "\($0)/\(name)" }) else {
      throw CommandFailure("this user has no home for Leasehold's data: name a folder with --data-dir", code: .usage)
    }
    let watch = LocalWatch(cache: name, dataDirectory: data)
    let (setup, given) = try setup(of: name, root: root)
    if let reason = RootGuard.refusal(of: root, dataDirectory: data) ?? setup.folder.flatMap(RootGuard.refusal) {
      throw CommandFailure("\(root): \(reason)")
    }
    if !dryRun, faccessat(AT_FDCWD, root, W_OK, AT_EACCESS) != 0 {
      throw CommandFailure("\(root) cannot be written (\(describe(errno))): run this as its owner", code: .notPermitted)
    }
    try prepare(watch, for: root)
    let console = WatchConsole(root: root, watch, isDryRun: dryRun, needsAnswer: !yes, showsAPI: dataDir != nil)
    Allocator.returnFreedMemory()
    let flags = WatchFlags(watch: watch, given: given.filter { CachePolicy.knownSettings.contains($0.key) })
    let session = WatchSession(owner: console) { sidecar in
      for line in try await flags.apply(to: sidecar) + sidecar.caches.values.map(\.rules.summary) { Console.say(line) }
    }
    var node = RawSettings()
    node.values = [
      "name": ["watch"], "data-dir": [data], "listen-client-urls": ["unix://\(data)/etcd.sock"], "log-level": ["warn"],
      "auto-compaction-retention": ["1h"], "sidecar-api": [watch.address], "cache": [name],
    ]
    try await ServiceProcess<NodeSettings>.run(Configuration(node, caches: [setup]), from: nil) { process in
      try await NodeProgram(process: process, watch: session, commitAfterLogBytes: Self.commitAfterLogBytes).run()
    }
    if console.isWithoutYes {
      throw CommandFailure("nothing was deleted; answer y, give --yes to delete without the question, or try --dry-run")
    }
  }

  /// The folder's name, with what a cache's name may have.
  private static func name(of root: String) -> String {
    let last = (root.split(separator: "/").last ?? "").drop { $0 == "." }
    let name = last.map { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) ? $0 : "_" }
    return name.isEmpty ? "cache" : String(name.prefix(CachePolicy.maxNameBytes))
  }

  /// Makes the data directory.
  private func prepare(_ watch: LocalWatch, for root: String) throws {
    if let other = watch.root, other != root {
      throw CommandFailure(
        "\(watch.dataDirectory) has the data of \(other): give this folder another name with --cache, or remove that data"
      )
    }
    if watch.isRunning { throw CommandFailure("\(root) is being watched already; `leasehold doctor` shows how") }
    if let reason = WholeFile.makeFolder(watch.dataDirectory) {
      throw CommandFailure("\(watch.dataDirectory) cannot be made (\(reason)): name another folder with --data-dir")
    }
    if watch.root == nil, let reason = WholeFile.replace(watch.rootFile, with: Array(root.utf8)) {
      throw CommandFailure(reason)
    }
  }

  /// The cache's settings, and those among them that the user has given.
  private func setup(of name: String, root: String) throws -> (CacheSetup, given: [CachePolicy.Setting]) {
    let size = [("high", maxSize), ("free", minFree), ("free-inodes", minFreeInodes)]
      .compactMap { name, value in value.map { "\(name)=\($0)" } }
    var given: [CachePolicy.Setting] = [("unit", unit), ("grace", grace)]
    if let ttl = ttl.given { given.append(("ttl", ttl)) }
    if !size.isEmpty { given.append(("size", size.joined(separator: ";"))) }
    for setting in set {
      let (name, value) = (String(setting.prefix { $0 != "=" }), String(setting.drop { $0 != "=" }.dropFirst()))
      guard name != "root", name != "dry-run" else { throw CommandFailure("--set cannot change \(name)", code: .usage) }
      given.removeAll { $0.key == name && !["size", "exclude", "include"].contains(name) }
      given.append((name, value))
    }
    let pause = Self.defaultPause.filter { standard in !given.contains { $0.key == standard.key || $0.key == "silence" }
    }
    var base = FolderSettings(root: root)
    (base.excluded, base.isDryRun) = (exclude, dryRun)
    for text in exclude where text.contains("/") && base.pathBelowRoot(text) == nil && realPath(text) != nil {
      Console.say("\(text) is outside of the folder, so --exclude takes it as a pattern below \(root).")
    }
    do { return (try CacheSetup(name, given.filter { $0 != ("silence", "off") } + pause, base: base), given) } catch {
      throw CommandFailure(error.description, code: .usage)
    }
  }
}
