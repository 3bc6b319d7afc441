import AdapterCore
import ArgumentParser
import CacheSidecar
import CommandSupport
import EngineAPI
import FolderCommands
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Janitors
import LeaseholdServerCommands
import LeaseholdServiceSupport
import LeaseholdSettings
import Primitives
import SidecarCore
import Synchronization

/// `leasehold watch`: for each folder or engine, a node with one cache.
package struct WatchCommand: AsyncParsableCommand, Sendable {
  package static let configuration = CommandConfiguration(
    commandName: "watch",
    abstract: "Keep deleting unused files and container images.",
    discussion: """
      The kernel reports which files are used. The first start shows what would be deleted at once, and asks. \
      While `watch` runs, ls, why, doctor, open and the other commands connect to it automatically.
      """)

  @Argument(help: ArgumentHelp("The caches' folders. The flags apply to every folder.", valueName: "dir"))
  var folders: [String] = []
  @Option(
    help: ArgumentHelp(
      "Delete the unused images and build cache of this container engine: docker, podman or unix://PATH (repeatable).",
      valueName: "address"))
  var engine: [String] = []
  @Option(help: ArgumentHelp("Also delete the unused volumes of this name (repeatable).", valueName: "glob"))
  var volumes: [String] = []
  /// Only a TTL that the user has typed replaces an override.
  @Option(help: ArgumentHelp("Delete what has been unused for this long.", valueName: "duration"))
  var ttl = Defaulted(standard: DurationText.text(milliseconds: CachePolicy.defaultTTLMilliseconds))
  @OptionGroup var space: SpaceOptions
  @OptionGroup var rules: FolderOptions
  @Option(
    help: ArgumentHelp(
      "How long a deleted entry stays in the trash, where `leasehold undo` restores it.", valueName: "duration"))
  var grace = Defaulted(standard: FolderSettings.defaultGrace)

  @Option(
    help: """
      Whether entries age while `watch` is stopped. The choice is remembered. The default for a new folder is \
      `count`, with which entries age.
      """)
  var downtime: Downtime?
  @Option(
    help: ArgumentHelp("Any other setting of a cache, such as silence=off (repeatable).", valueName: "name=value"))
  var set: [String] = []
  @Option(help: "The cache's name (default: the folder's).")
  var cache: String?
  @Option(help: "The folder for Leasehold's own data and sockets (default: ~/.local/state/leasehold/NAME).")
  var dataDir: String?
  @Flag(name: [.short, .long], help: "Do not ask.")
  var yes = false
  @Flag(
    help:
      "Watch the folder, but change nothing in it. `leasehold dry-run` and `leasehold open` show what would be deleted."
  )
  var dryRun = false

  @Flag(help: "Create and start a systemd unit that runs `watch` with these flags. Root gets a system unit.")
  var install = false

  @Flag(
    help: "Remove the systemd unit, Leasehold's own data and the trash of these folders. The cached files are kept.")
  var uninstall = false

  @Flag(
    help: """
      Use this when a watched folder is now on a different disk or behind a link, or when `doctor` asks for it: show \
      what would be deleted there, and ask for confirmation.
      """)
  var agree = false
  /// `clean` and `scan` have it, so it gets an answer of its own.
  @Flag(help: .private)
  var json = false

  /// Waits for something. Its argument says whether all questions have had a yes.
  private typealias Goal = @Sendable (() -> Bool) async -> Bool

  enum Downtime: String, ExpressibleByArgument, CaseIterable { case count, pause }

  /// What a node needs for itself, and for each folder. LMDB reserves most of the address space.
  private static let openFiles = (base: 32, perFolder: 48)
  private static let addressSpaceMiB = (base: 1_024, perFolder: 1_024)

  /// The folders and the engines, as they were typed. The address of a socket may stand among the folders.
  var places: [String] { folders + engine }
  var hasEngine: Bool { !engine.isEmpty || folders.contains(where: Self.isEngine) }

  private var dataPlaces: WatchPlaces { WatchPlaces(cache: cache, dataDirectory: dataDir) }

  package init() {}

  static func isEngine(_ root: String) -> Bool { root.hasPrefix(EngineAddress.scheme) }

  package func validate() throws {
    if places.isEmpty {
      throw ValidationError("Missing expected argument '<dir> ...': name a folder, or give --engine")
    }
    if json {
      throw ValidationError(
        """
        watch prints no JSON: for a preview run `leasehold clean DIR --dry-run --json`, and while watch runs, \
        `leasehold ls --json` or `leasehold doctor --json`
        """)
    }
    if !volumes.isEmpty, !hasEngine { throw ValidationError("--volumes needs --engine") }
    if grace.given != nil, places.allSatisfy({ engine.contains($0) || Self.isEngine($0) }) {
      throw ValidationError("--grace needs a folder: a container engine has no trash")
    }
    if cache != nil, places.count > 1 { throw ValidationError("--cache names one folder: leave it out") }
    if folders.contains("") { throw ValidationError("the name of a folder is empty") }
    if uninstall, install || dryRun {
      throw ValidationError("--uninstall cannot be combined with --install or --dry-run")
    }
    if agree, install || uninstall || dryRun {
      throw ValidationError("--agree changes no flag: leave out --install, --uninstall and --dry-run")
    }
    for (flag, value, example) in [
      ("--max-size", space.maxSize, "1.5GB"),
      ("--min-free", space.minFree, "10% or 1.5GB; a percentage must be a whole number"),
    ] {
      guard let value, FreeSpaceFloor(text: String(value.prefix { $0 != ";" })) == nil else { continue }
      throw ValidationError("\(flag) '\(value)' is not a valid size (example: \(example))")
    }
    if let wrong = set.first(where: { !$0.contains("=") }) {
      throw ValidationError("--set '\(wrong)' is not a valid setting (example: silence=1d)")
    }
  }

  package func run() async throws {
    Console.warnOfUnreadVariables()
    let named = try presentFolders()
    for warning in RootGuard.warnings { Console.complain("Warning: \(warning.printable)") }
    let roots = named.map(\.root)
    let watches = try dataPlaces.watches(of: named)
    if uninstall { return try WatchUnit.uninstall(Array(zip(roots, watches))) }
    if agree { return try zip(named, watches).filter { !Self.isEngine($0.0.root) }.forEach(askForConsent) }
    let all = try zip(named, watches).map { folder, watch in
      let root = folder.root
      if Self.isEngine(root) { return try watchedEngine(root, watch) }
      // A known folder that is missing for now must not stop the others.
      let isKnown = watch.root == root || folder.divertedWatch != nil
      let awaitsDisk = !install && watch.mountFile.isDiskMissing(of: root)
      let mayBeMissing = isKnown && (roots.count > 1 || awaitsDisk)
      if !mayBeMissing { try Self.checkPresence(of: root) }
      if let outer = roots.first(where: {
        $0 != root && (root.path(below: $0) ?? watch.dataDirectory.path(below: $0)) != nil
      }) {
        throw CommandFailure("\(root) or its data directory is inside \(outer): name only one of them", code: .usage)
      }
      let (setup, given) = try setup(of: watch, root: root)
      let mayPause = isKnown && !install && watch[.agreed] != nil
      let ofKnown: WatchedFolder.Strictness = roots.count > 1 ? .dataDirectory : .content
      return try WatchedFolder(folder, watch, setup, given: given, strictness: mayPause ? ofKnown : .all)
    }
    try ProcessLimits.require(openFiles: Self.openFiles.base + all.count * Self.openFiles.perFolder, raises: true)
    try ProcessLimits.require(addressSpaceMiB: Self.addressSpaceMiB.base + all.count * Self.addressSpaceMiB.perFolder)
    if needsInterimData(all), let interim = try InterimData(for: all) { return try await makeRoom(with: interim) }
    guard install else {
      _ = try await watch(all)
      return
    }
    try await WatchUnit.install(all, arguments: unitArguments(all)) { try await watch(all) }
  }

  /// A first pass needs no data, but it knows neither images nor a minimum of inodes.
  private func needsInterimData(_ all: [WatchedFolder]) -> Bool {
    let policy = all[0].setup.policy
    let makesRoom = !dryRun && (policy.freeSpace != nil || policy.freeInodes != nil)
    guard makesRoom, !all.allSatisfy(\.hasRoomForData) else { return false }
    return policy.freeInodes != nil || foldersOfFirstPass(among: all).count < all.count
  }

  /// Returns only if the watch is stopped before there is room.
  private func makeRoom(with interim: InterimData) async throws {
    Console.say(interim.announcement)
    var uninstalled = self
    uninstalled.install = false
    do {
      defer { interim.remove() }
      guard try await uninstalled.watch(interim.places, until: interim.waitForRoom) else { return }
      try interim.handOver()
    }
    Console.say("There is room for Leasehold's data now, and the watch starts again.")
    try InterimData.startAgain()
  }

  /// A new folder that does not exist is left out, if there are others and no unit would lose it. `doctor` has a fault
  /// for it.
  private func presentFolders() throws -> [NamedFolder] {
    let addresses = try (folders.filter(Self.isEngine) + engine).map { try EngineAddress(flag: $0).description }
    let known = dataPlaces.known
    let paths = folders.filter { !Self.isEngine($0) }.map { NamedFolder($0, among: known) }
    var seen: Set<String> = []
    let named = (paths + addresses.map(NamedFolder.init(engine:))).filter { seen.insert($0.root).inserted }
    let new = zip(named.map(\.root), try dataPlaces.watches(of: named)).filter { $1.root != $0 }.map(\.0)
    let missing = new.filter { !Self.isEngine($0) && realPath($0) == nil }
    guard missing.count < named.count, !install, !uninstall else { return named }
    for root in missing { Console.complain("Warning: \(root.printable) does not exist, and is not watched") }
    return named.filter { !missing.contains($0.root) }
  }

  private static func checkPresence(of root: String) throws {
    do { _ = try FolderRoot(path: root) } catch {
      guard error.reason == describe(ENOENT) else { throw error }
      throw CommandFailure("\(error); mount its disk, or make it with `mkdir -p \(root.shellWord)`")
    }
  }

  /// The preview has the flags of the watch, which may be running.
  private func askForConsent(named: NamedFolder, watch: LocalWatch) throws {
    let root = named.root
    guard watch.root == root || named.divertedWatch != nil, let flags = watch.storedSettings?.flags else {
      throw CommandFailure(
        "\(root) has no data in \(watch.dataDirectory): check the folder and --data-dir", code: .unknown)
    }
    try Self.checkPresence(of: root)
    let (setup, given) = try Self.parse([root] + flags).setup(of: watch, root: root)
    let folder = try WatchedFolder(named, watch, setup, given: given)
    if folder.objection != nil || watch.mountFile.isDiskMissing(of: root) {
      try folder.consent.ask(about: folder, agreesAtOnce: yes)
    } else if try !folder.consent.askAboutPrograms(in: folder, agreesAtOnce: yes) {
      return Console.say("You have agreed to \(root) already.")
    }
    Console.say(watch.isRunning ? "The watch of \(root) goes on." : watch.absence)
  }

  /// Runs until a signal comes, or with `--install` until all questions are answered. Returns whether all have had a yes.
  /// With `goal`, it also ends when that returns true, and then returns whether that was the reason.
  private func watch(_ all: [WatchedFolder], until goal: Goal? = nil) async throws -> Bool {
    if let busy = all.first(where: \.watch.isRunning) {
      throw CommandFailure("\(busy.root) is being watched already; `leasehold doctor` shows how")
    }
    try FlagChanges.show(of: all, asks: !yes && !dryRun)
    for folder in all where !dryRun {
      guard let objection = folder.objection else { continue }
      // `--yes` may stand in a unit since before the disk was changed, so that watch pauses.
      let pausesAlone = all.count > 1 && !install && !Console.hasPerson
      do {
        if !yes { try folder.consent.ask(about: folder, agreesAtOnce: false) }
      } catch {
        guard pausesAlone else { throw error }
        Console.complain("Warning: \(folder.root.printable) pauses: \(error)")
      }
      if yes, install { throw CommandFailure("\(objection); \(objection.remedy ?? "")") }
    }
    let patterns = PatternCheck(rules, folderCount: all.count)
    let configurations = try all.map { try $0.configuration(logLevel: install ? "error" : "warn") }
    let mode: FirstPass.Mode = all[0].setup.folder?.isDryRun == true ? .dryRun : yes ? .deletes : .asks
    let firstPass = try FirstPass.run(
      foldersOfFirstPass(among: all), mode, sparesRunners: hasEngine, patterns: patterns)
    let passes = firstPass.results
    if cleaningProgress.isStopped { return false }
    if all.allSatisfy(\.hasData) { Allocator.returnFreedMemory() } else { Allocator.keepFreedMemory() }
    let (termination, hangUps) = (await Termination.listen(), await ReloadRequests.listen())
    defer { extendLifetime(hangUps) }
    let localDisks = LocalDisks(janitorCount: all.count)
    let jobs = RunningJobs(engineCount: all.count { $0.engine != nil })
    let open = Atomic(all.count)
    let question = WatchQuestion(placeCount: all.count)
    let absent = folders.filter { !Self.isEngine($0) && realPath($0) == nil }.map(resolvedPath).filter { path in
      !all.contains { $0.root == path || $0.watch[.link] == path }
    }
    let sessions = try all.map { folder in
      try folder.prepare(downtime: downtime)
      if let sentence = passes[folder.root]?.sentence { folder.watch.note(.firstPass, sentence) }
      if let judgement = passes[folder.root]?.judgement, let failure = folder.watch.judgementFile.store(judgement) {
        Console.complain("not recorded for the next start: \(failure)")
      }
      let hadFirstPass = firstPass.shownRoots.contains(folder.root)
      let console = WatchConsole(folder, self, hadFirstPass: hadFirstPass, patterns: patterns, question: question) {
        [install] agrees in
        if !agrees || install && open.subtract(1, ordering: .relaxed).newValue == 0 { termination.request() }
      }
      return WatchSession(
        console: console, localDisks: localDisks, jobs: jobs, countsDowntime: folder.countsDowntime,
        wasOff: try folder.takeShutdown(),
        isNew: !folder.hasData, absentFolders: folder.root == all[0].root ? absent : [])
    }
    let consoles = sessions.map(\.console)
    let reaching = Task(executorPreference: CommandThread.shared) {
      guard await goal?({ consoles.allSatisfy(\.hasAgreed) }) == true else { return false }
      termination.request()
      return true
    }
    defer { reaching.cancel() }
    try await Self.run(Array(zip(configurations, sessions)), until: termination)
    reaching.cancel()
    if sessions.contains(where: \.console.isWithoutYes) {
      throw passes.isEmpty ? WatchConsole.refusal : WatchConsole.lateRefusal
    }
    if all.contains(where: \.countsDowntime), WatchUnit.isMachineStopping {
      for folder in all { folder.watch.note(.shutdown, String(wallMilliseconds())) }
    }
    return goal == nil ? consoles.allSatisfy(\.hasAgreed) : await reaching.value
  }

  private func foldersOfFirstPass(among all: [WatchedFolder]) -> [WatchedFolder] {
    let wantsTrash =
      (grace.given != nil || set.contains { $0.hasPrefix("grace=") }) && all[0].setup.folder?.graceMilliseconds != 0
    // The first pass knows no images, which may be older than any file, and belong into the same question.
    let sharesDecision = !yes || all[0].setup.policy.freeSpace != nil
    // Nor does it know which workspaces the containers mount.
    let hasWorkspaces = all.compactMap(\.setup.folder).contains { $0.unit != .file || $0.deletesCheckouts }
    let waitsForEngine = all.contains { $0.engine != nil } && (sharesDecision || hasWorkspaces)
    return wantsTrash || waitsForEngine ? [] : all.filter(FirstPass.applies)
  }

  /// The end of one node ends all.
  private static func run(_ nodes: [(Configuration<NodeSettings>, WatchSession)], until termination: Termination)
    async throws
  {
    try await ServiceProcess<NodeSettings>.run(nodes[0].0, from: nil, isForPeople: true) { first in
      try await withThrowingTaskGroup(of: Void.self) { group in
        for (configuration, session) in nodes {
          let process = ServiceProcess(
            arguments: nil, configuration: configuration, log: first.log, reporter: first.reporter)
          group.addTask {
            defer { termination.request() }
            try await NodeProgram(process: process, watch: session).run()
          }
        }
        await termination.signalled()
        for (_, session) in nodes { session.termination.request() }
        try await group.waitForAll()
      }
    }
  }

  /// This command as it has to be run from another working directory.
  private func unitArguments(_ all: [WatchedFolder]) -> [String] {
    let paths = all.flatMap { folder in
      let patterns = folder.setup.folder?.excluded.filter { !rules.exclude.contains($0) } ?? []
      return patterns.compactMap { $0 == "*" ? folder.root : $0.hasPrefix("/") ? folder.root + $0 : nil }
    }
    var options: [(String, String?)] = [
      ("ttl", ttl.given), ("max-size", space.maxSize), ("min-free", space.minFree),
      ("min-free-inodes", space.minFreeInodes),
      ("grace", grace.given), ("cache", cache), ("data-dir", dataDir.map(FileAccess.absolute)),
    ]
    // See `WatchUnit.hasDefaultAsFlag`.
    options.append(rules.unit.given == "file" ? ("set", "unit=file") : ("unit", rules.unit.given))
    options.append(("set", rules.ignoresTimes ? "ignore-times=true" : nil))
    options += (rules.exclude + paths).map { ("exclude", $0) }
    options += rules.include.map { ("include", $0) }
    options += volumes.map { ("volumes", $0) }
    options += set.map { ("set", $0) }
    return ["watch"] + all.map(\.root) + [dryRun ? "--dry-run" : "--yes"]
      + options.compactMap { name, value in value.map { "--\(name)=\($0)" } }
  }

  /// The settings that the user has typed.
  private func givenSettings(for watch: LocalWatch) throws -> [CachePolicy.Setting] {
    let size = [("high", space.maxSize), ("free", space.minFree), ("free-inodes", space.minFreeInodes)]
      .compactMap { name, value in value.map { "\(name)=\($0)" } }
    var given: [CachePolicy.Setting] = [("grace", grace.defaultValueDescription)]
    if let unit = rules.unit.given, !WatchUnit.hasDefaultAsFlag(watch) { given.insert(("unit", unit), at: 0) }
    if let ttl = ttl.given { given.append(("ttl", ttl)) }
    if !size.isEmpty { given.append(("size", size.joined(separator: ";"))) }
    for setting in set {
      let (name, value) = (String(setting.prefix { $0 != "=" }), String(setting.drop { $0 != "=" }.dropFirst()))
      guard !["root", "dry-run", "engine", "callback"].contains(name) else {
        throw CommandFailure("--set cannot change \(name)", code: .usage)
      }
      given.removeAll { $0.key == name && !["size", "exclude", "include", "volumes"].contains(name) }
      given.append((name, value))
    }
    return given + volumes.map { ("volumes", $0) }
  }

  /// The flags of folders do not apply. An engine that is known may be away for now, as after a boot.
  private func watchedEngine(_ root: String, _ watch: LocalWatch) throws -> WatchedFolder {
    let address = try EngineAddress(flag: root)
    if watch[.agreed] == nil {
      do { _ = try EngineClient(address) } catch { throw CommandFailure(error, at: address) }
    }
    let ofFolders = FolderSettings.names.filter { !EngineSettings.sharedNames.contains($0) }
    var given = try givenSettings(for: watch).filter { !ofFolders.contains($0.key) }
    given += rules.exclude.map { ("exclude", $0) }
    let own: [CachePolicy.Setting] = [("engine", root), ("dry-run", String(dryRun))]
    let setup: CacheSetup
    do {
      setup = try CacheSetup(watch.cache, CachePolicy.withDefaultPause(given) + own)
    } catch { throw CommandFailure(error.description, code: .usage) }
    return try WatchedFolder(NamedFolder(engine: root), watch, setup, given: given)
  }

  /// The cache's settings, and those among them that the user has given.
  private func setup(of watch: LocalWatch, root: String) throws -> (CacheSetup, given: [CachePolicy.Setting]) {
    let given = try givenSettings(for: watch).filter { !hasEngine || !EngineSettings.names.contains($0.key) }
    var base = FolderSettings(root: root)
    base.isDryRun = dryRun
    if hasEngine { base.holdMilliseconds = FolderSettings.defaultHoldMilliseconds }
    rules.applyPatternsAndTimes(to: &base)
    for text in rules.exclude
    where places.count == 1 && text.contains("/") && base.pathBelowRoot(text) == nil && realPath(text) != nil {
      Console.say("\(text) is outside of the folder, so --exclude takes it as a pattern below \(root).")
    }
    do {
      let setup = try CacheSetup(watch.cache, CachePolicy.withDefaultPause(given), base: HostedStore.folder(base))
      return (setup, recorded(given))
    } catch { throw CommandFailure(error.description, code: .usage) }
  }

  /// The settings as the next start compares them. Earlier releases have recorded the default unit too.
  private func recorded(_ given: [CachePolicy.Setting]) -> [CachePolicy.Setting] {
    var settings = given
    // They have recorded `hold` only for the engine.
    if hasEngine { settings.removeAll { $0.key == "hold" } }
    if !given.contains(where: { $0.key == "unit" }) { settings.insert(("unit", "file"), at: 0) }
    if given.contains(where: { $0 == ("unit", "file") }) { settings.append(("unit-given", "true")) }
    settings += rules.exclude.map { ("exclude", $0) }
    settings += rules.include.map { ("include", $0) }
    if rules.ignoresTimes { settings.append(("ignore-times", "true")) }
    return settings
  }
}
