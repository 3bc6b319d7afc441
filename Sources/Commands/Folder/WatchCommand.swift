import ArgumentParser
import CacheTools
import CacheToolsCore
import Glibc
import HostSupport
import Primitives
import Settings
import SidecarCore
import TextFormats

/// `leasehold watch`: a node with one cache that has a root. The command writes that node's config file, and runs it.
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
  var ttl = "7d"
  @Option(help: ArgumentHelp("Above this size, such as 100GB, delete the least recently used.", valueName: "size"))
  var maxSize: String?
  @Option(help: ArgumentHelp("The same while less of the disk is free: 10% or 50GB.", valueName: "size"))
  var minFree: String?
  @Option(help: ArgumentHelp("The same while fewer of the disk's inodes are free: 5%.", valueName: "percent"))
  var minFreeInodes: String?
  @Option(help: "What an entry is: a file, or a directory at depth=N or with marker=NAME.")
  var unit = "file"
  @Option(
    help: ArgumentHelp("Never delete files of this name, or below folders of it (repeatable).", valueName: "glob"))
  var exclude: [String] = []
  @Option(
    help: ArgumentHelp(
      "How long a deleted entry stays in the trash, where a hit brings it back.", valueName: "duration"))
  var grace = "2m"
  @Option(help: ArgumentHelp("Any other setting of a cache, such as silence=1d (repeatable).", valueName: "name=value"))
  var set: [String] = []
  @Option(help: "The cache's name (default: the folder's).")
  var cache: String?
  @Option(help: "The folder for its data and its sockets (default: ~/.local/state/leasehold/NAME).")
  var dataDir: String?
  @Flag(name: [.short, .long], help: "Do not ask before the first deletions.")
  var yes = false
  @Flag(help: "Watch, and change nothing in the folder. `leasehold dry-run` and the page show what would go.")
  var dryRun = false

  func validate() throws {
    if let wrong = set.first(where: { !$0.contains("=") }) {
      throw ValidationError("--set '\(wrong)' is not a valid setting (example: silence=1d)")
    }
  }

  func run() async throws {
    let root = try checkedRoot()
    let name = cache ?? Self.name(of: root)
    guard let data = dataDir.map(FileAccess.absolute) ?? LocalWatch.usualPlace.map({ "\($0)/\(name)" }) else {
      throw CommandFailure("this user has no home for Leasehold's data: name a folder with --data-dir", code: .usage)
    }
    let watch = LocalWatch(cache: name, dataDirectory: data)
    if let reason = FolderGuard.refusal(of: FolderSettings(root: root), dataDirectory: data) {
      throw CommandFailure("\(root): \(reason)")
    }
    if !dryRun, faccessat(AT_FDCWD, root, W_OK, AT_EACCESS) != 0 {
      throw CommandFailure("\(root) cannot be written (\(describe(errno))): run this as its owner", code: .notPermitted)
    }
    let file = try prepare(watch, for: root)
    let console = WatchConsole(root: root, watch, isDryRun: dryRun, needsAnswer: !yes, showsAPI: dataDir != nil)
    Allocator.returnFreedMemory()
    try await ServiceProcess<NodeSettings>.run("watch", ["--config-file", file]) { process in
      try await NodeProgram(process: process, owner: console).run()
    }
    if console.isWithoutYes {
      throw CommandFailure("nothing was deleted; answer y, give --yes to delete without the question, or try --dry-run")
    }
  }

  private func checkedRoot() throws -> String {
    guard let root = FolderGuard.resolved(folder) else { throw CommandFailure("\(folder): \(describe(errno))") }
    let descriptor = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw CommandFailure("\(folder): \(describe(errno))") }
    close(descriptor)
    return root
  }

  /// The folder's name, with what a cache's name may have.
  private static func name(of root: String) -> String {
    let last = (root.split(separator: "/").last ?? "").drop { $0 == "." }
    let name = last.map { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) ? $0 : "_" }
    return name.isEmpty ? "cache" : String(name.prefix(CachePolicy.maxNameBytes))
  }

  /// Makes the data directory, and returns the config file in it.
  private func prepare(_ watch: LocalWatch, for root: String) throws -> String {
    let (file, text) = ("\(watch.dataDirectory)/leasehold.yaml", try configuration(of: watch, root: root))
    if let other = watch.root, other != root {
      throw CommandFailure(
        "\(watch.dataDirectory) has the data of \(other): give this folder another name with --cache, or remove that data"
      )
    }
    if watch.isRunning { throw CommandFailure("\(root) is being watched already; `leasehold doctor` shows how") }
    if let reason = WholeFile.makeFolder(watch.dataDirectory) {
      throw CommandFailure("\(watch.dataDirectory) cannot be made (\(reason)): name another folder with --data-dir")
    }
    // A start on a full disk must get by without a write.
    for (path, content) in [(watch.rootFile, root), (file, text)]
    where (try? WholeFile.text(path, maxBytes: Limits.maxConfigFileBytes)) != content {
      if let reason = WholeFile.replace(path, with: Array(content.utf8)) { throw CommandFailure(reason) }
    }
    return file
  }

  /// The text of the config file. Faults are found here, where they can be told without that file's lines.
  private func configuration(of watch: LocalWatch, root: String) throws -> String {
    let size = [("high", maxSize), ("free", minFree), ("free-inodes", minFreeInodes)]
      .compactMap { name, value in value.map { "\(name)=\($0)" } }
    var settings: [CachePolicy.Setting] = [("root", root), ("ttl", ttl), ("unit", unit), ("grace", grace)]
    if !size.isEmpty { settings.append(("size", size.joined(separator: ";"))) }
    if dryRun { settings.append(("dry-run", "true")) }
    for setting in set {
      let (name, value) = (String(setting.prefix { $0 != "=" }), String(setting.drop { $0 != "=" }.dropFirst()))
      guard name != "root", name != "dry-run" else { throw CommandFailure("--set cannot change \(name)", code: .usage) }
      settings.removeAll { $0.key == name && name != "size" }
      settings.append((name, value))
    }
    let flag =
      "\(watch.cache):" + settings.map { "\($0.key)=\($0.key == "root" ? "/" : $0.value)" }.joined(separator: ",")
    if let fault = SidecarPlan.faults(ofPolicy: flag).first { throw CommandFailure(fault.description, code: .usage) }
    func quoted(_ text: String) -> String { JSONValue.text(text).jsonText }
    var lines = settings.map { "    \(quoted($0.key)): \(quoted($0.value))" }
    if !exclude.isEmpty { lines.append("    exclude: [\(exclude.map(quoted).joined(separator: ", "))]") }
    return """
      # `leasehold watch` writes this file at each start.
      name: watch
      data-dir: \(quoted(watch.dataDirectory))
      listen-client-urls: \(quoted("unix://\(watch.dataDirectory)/etcd.sock"))
      auto-compaction-retention: 1h
      log-level: warn
      sidecar:
        api: \(quoted(watch.address))
      caches:
        \(quoted(watch.cache)):
      \(lines.joined(separator: "\n"))

      """
  }
}
