import CommandSupport
import EngineAPI
import FolderCommands
import FolderCore
import FolderIO
import Glibc
import HostSupport
import LeaseholdServerCommands
import LeaseholdServiceSupport
import LeaseholdSettings
import LogStorage
import SidecarCore

/// One folder or engine of a `leasehold watch`. Each has a node and a data directory of its own, so it keeps its leases and pins in whichever
/// company it is watched.
struct WatchedFolder {
  /// What a new node writes at once.
  private static let minFreeBytes: Int64 = 512 << 10
  private static let minFreeInodes = 32
  /// If the watch starts later after a boot, programs may have used the folder meanwhile.
  private static let maxBootMilliseconds: Int64 = 120_000

  /// Which faults of the folder end the command. After any other, its janitor pauses and says why.
  enum Strictness {
    /// A first start, or `--install`, which waits for every folder.
    case all
    /// The only folder, which has been watched before. Its disk may be read-only for now.
    case content
    /// One of several folders, which has been watched before. It must not stop the others.
    case dataDirectory
  }

  let root: String
  let watch: LocalWatch
  let setup: CacheSetup
  let flags: WatchFlags
  let consent: WatchConsent
  let hasData: Bool
  /// Neither a watch nor a janitor has ever had this folder.
  let isNew: Bool
  private let named: NamedFolder
  private let strictness: Strictness
  private let given: [CachePolicy.Setting]

  /// Changes nothing. `given` are the settings that the user has typed.
  init(
    _ named: NamedFolder, _ watch: LocalWatch, _ setup: CacheSetup, given: [CachePolicy.Setting],
    strictness: Strictness = .all
  ) throws {
    let root = named.root
    // A diverted watch pauses, wherever the link leads, and the other folders go on.
    if let folder = setup.folder, named.divertedWatch == nil { try Self.check(folder, of: watch, strictness) }
    self.named = named
    (self.root, self.watch, self.setup, flags) = (root, watch, setup, WatchFlags(watch, given))
    self.given = given
    self.strictness = strictness
    let isInUsualPlace = LocalWatch.usualPlace.map { "\($0)/\(watch.cache)" } == watch.dataDirectory
    consent = WatchConsent(watch: watch, dataFlag: isInUsualPlace ? "" : " --data-dir \(watch.dataDirectory.shellWord)")
    hasData = DataDirectory.isEstablished(at: watch.dataDirectory)
    isNew = !hasData && named.divertedWatch == nil && !RootGuard.hasBeenKept(root)
  }

  /// The same with another data directory.
  func moved(to dataDirectory: String) throws -> WatchedFolder {
    try WatchedFolder(
      named, LocalWatch(cache: watch.cache, dataDirectory: dataDirectory), setup, given: given, strictness: strictness)
  }

  /// Refuses a folder that must not be cleaned.
  static func check(_ settings: FolderSettings, of watch: LocalWatch, _ strictness: Strictness = .all) throws {
    if strictness != .dataDirectory { try checkContent(settings, of: watch) }
    // Only now, because another data directory would not help a folder that is not a cache.
    if let reason = RootGuard.refusal(of: settings.root, dataDirectory: watch.dataDirectory) {
      throw CommandFailure("\(settings.root): \(reason)")
    }
    guard strictness == .all, !settings.isDryRun else { return }
    if faccessat(AT_FDCWD, settings.root, W_OK, AT_EACCESS) != 0, errno != ENOENT {
      let reason = describe(errno)
      let remedy = DiskRemedy.text(for: reason) ?? "run this as its owner"
      throw CommandFailure("\(settings.root) cannot be written (\(reason)): \(remedy)", code: .notPermitted)
    }
  }

  private static func checkContent(_ settings: FolderSettings, of watch: LocalWatch) throws {
    var isJudged = false
    // The watch itself reports a folder that is missing.
    if let root = try? FolderRoot(path: settings.root) {
      do { isJudged = try watch.judgementFile.judgement(of: root, settings) != nil } catch {
        throw CommandFailure("\(error); \(error.remedy ?? "")")
      }
    }
    if let reason = RootGuard.refusal(of: settings, isJudged: isJudged) {
      let remedy = RootGuard.remedy(forKept: settings).map { "; \($0)" } ?? ""
      throw CommandFailure("\(settings.root): \(reason)\(remedy)")
    }
  }

  /// A remedy as the command of this watch.
  var remedyStep: Remedy.Step {
    let place = consent.dataFlag.isEmpty ? [] : [["--data-dir", watch.dataDirectory], ["--cache", watch.cache]]
    let command = RemedyCommand("watch", root: root, flags: flags.groups + place)
    let isInstalled = watch[.unit] != nil
    return { remedy in
      guard isInstalled, remedy.folder.isEmpty else { return command.text(of: remedy) }
      return "add \(remedy.flags.joined(separator: " ")) to your `leasehold watch --install` command, and run it again"
    }
  }

  var engine: EngineAddress? { if case .engine(let address, _) = setup.hostedStore { address } else { nil } }

  /// Nil unless the folder is at a place or on a file system to which the user has not agreed.
  var objection: FolderError? { (try? FolderRoot(path: root)).flatMap(consent.objection) }

  /// Whether the node can start before anything is deleted.
  var hasRoomForData: Bool { hasData || hasRoom(forDataOf: 1) }

  /// Whether the disk of the data directory could take this many new nodes.
  func hasRoom(forDataOf nodeCount: Int) -> Bool {
    var space = statvfs()
    var place = Substring(watch.dataDirectory)
    while statvfs(String(place), &space) != 0 {
      guard let slash = place.dropLast().lastIndex(of: "/") else { return true }
      place = place[...slash]
    }
    return space.hasRoom(bytes: Int64(nodeCount) * Self.minFreeBytes, inodes: nodeCount * Self.minFreeInodes)
  }

  /// Makes the data directory. `downtime` is the flag, which later starts remember.
  func prepare(downtime: WatchCommand.Downtime?) throws {
    var reason = WholeFile.makeFolder(watch.dataDirectory)
    if !hasRoomForData, geteuid() != 0 { reason = describe(ENOSPC) }
    if let reason {
      let room = setup.policy.freeSpace == nil ? "make room with --min-free" : "free 1 MiB on its disk"
      throw CommandFailure(
        "\(watch.dataDirectory) cannot be made (\(reason)): name another folder with --data-dir, or \(room)")
    }
    if named.divertedWatch == nil { recordPlace() }
    if let downtime = downtime ?? (isNew ? .count : nil), watch[.downtime] != downtime.rawValue {
      // If the new choice cannot be written, there is none, and entries do not age.
      try watch.write(.downtime, nil)
      watch.note(.downtime, downtime.rawValue)
    }
  }

  private func recordPlace() {
    if let former = watch.root, former != root {
      Console.say("\(former) has moved to \(root), and keeps its leases and pins.")
    }
    if !hasData { warnOfLostPins() }
    watch.note(.root, root)
    if realPath(root) == root { watch.note(.identity, WatchPlaces.identity(of: root)) }
    if let link = named.link { watch.note(.link, link) }
  }

  /// A folder that was moved to another file system and renamed cannot be told from a new one.
  private func warnOfLostPins() {
    guard !isNew else { return }
    for other in LocalWatch.all where other.cache != watch.cache {
      guard let former = other.root, realPath(former) == nil else { continue }
      Console.say(
        "Warning: \(root) was watched before, but starts without pins. If it is the former \(former), stop this command and "
          + "give --cache \(other.cache) to keep them.")
    }
  }

  /// An engine cannot show what was used while nothing watched.
  var countsDowntime: Bool {
    guard let folder = setup.folder else { return false }
    return watch[.downtime] == WatchCommand.Downtime.count.rawValue && folder.kernel != .off
  }

  /// Whether the last process ended with the machine, and this one has started with it. It answers only once.
  func takeShutdown() throws -> Bool {
    let (shutdown, uptime) = (watch[.shutdown].flatMap { Int64($0) }, monotonicMilliseconds())
    try watch.write(.shutdown, nil)
    return uptime <= Self.maxBootMilliseconds && shutdown.map { $0 < wallMilliseconds() - uptime } == true
  }

  func configuration(logLevel: String) throws -> Configuration<NodeSettings> {
    var (node, data) = (RawSettings(), watch.dataDirectory)
    node.values = [
      "name": ["watch"], "data-dir": [data], "listen-client-urls": ["unix://\(data)/etcd.sock"],
      "log-level": [logLevel],
      "auto-compaction-retention": ["1h"], "sidecar-api": [watch.address], "cache": [watch.cache],
    ]
    return try Configuration(node, caches: [setup])
  }
}

extension LocalWatch {
  var mountFile: MountFile { MountFile(cache: cache, dataDirectory: dataDirectory) }
  var judgementFile: JudgementFile { JudgementFile(cache: cache, dataDirectory: dataDirectory) }
}
