import CommandSupport
import EngineAPI
import FolderCommands
import FolderCore
import FolderIO
import FoundationEssentials
import Glibc
import HostSupport
import LeaseholdServerCommands
import Primitives

/// The systemd unit of a `leasehold watch`.
enum WatchUnit {
  private static let packagedProgram = "/usr/bin/leasehold"
  private static let startPolls = 600
  private static let startPause = Duration.milliseconds(100)

  private static var environment: [String: String] { ProcessInfo.processInfo.environment }
  private static var user: String { getpwuid(geteuid()).map { String(cString: $0.pointee.pw_name) } ?? "\(geteuid())" }

  private static func path(of unit: String) -> String { "\(UnitScope(of: unit).folder)/\(unit)" }

  /// False without systemd.
  static var isMachineStopping: Bool {
    (try? ChildProcess.output(of: ["systemctl", "is-system-running"]))?.text == "stopping"
  }

  /// Release 0.4 wrote `--unit=file` into each unit, also where the user had given none. That is not the user's word on the folder.
  static func hasDefaultAsFlag(_ watch: LocalWatch) -> Bool {
    let flag = "--unit=file"
    guard (try? Invocation.arguments())?.contains(flag) == true, let name = watch[.unit] else { return false }
    let text = try? WholeFile.text(path(of: name), maxBytes: Limits.maxConfigFileBytes)
    return text?.contains(quoted(flag)) == true
  }

  /// Replaces the units that these folders have. `confirm` asks the usual questions while none of them runs.
  static func install(_ folders: [WatchedFolder], arguments: [String], confirm: () async throws -> Bool) async throws {
    let scope = UnitScope.ofNewUnits
    let folder = scope.folder
    do { try scope.run("show-environment") } catch {
      let login = scope == .user ? ", and a login of this user or `sudo loginctl enable-linger \(user)`" : ""
      throw CommandFailure("\(error). --install needs systemd\(login); `leasehold clean` also runs from cron")
    }
    let (watches, name) = (folders.map(\.watch), "leasehold-watch-\(folders[0].watch.cache).service")
    let former = try units(of: watches)
    if !former.contains(name), realPath("\(folder)/\(name)") != nil {
      throw CommandFailure(
        "\(folder)/\(name) exists and has other data: remove it, or choose another name with --cache")
    }
    for unit in former { try UnitScope(of: unit).run("stop", unit) }
    do {
      guard try await confirm() else { throw CommandFailure("interrupted: nothing was installed") }
    } catch {
      for unit in former { try UnitScope(of: unit).run("start", unit) }
      throw error
    }
    for unit in former { try remove(unit) }
    for watch in watches { try watch.write(.unit, name) }
    if let reason = WholeFile.makeFolder(folder)
      ?? WholeFile.replace("\(folder)/\(name)", with: Array(text(arguments).utf8))
    {
      throw CommandFailure("the unit cannot be written to \(folder): \(reason)")
    }
    try scope.run("daemon-reload")
    try scope.run("enable", "--now", "\(folder)/\(name)")
    for _ in 0..<startPolls where !watches.allSatisfy(\.isRunning) { try await Task.sleep(for: startPause) }
    let log = "`journalctl \(scope == .user ? "--user-unit" : "--unit") \(name)`"
    guard watches.allSatisfy(\.isRunning) else {
      throw CommandFailure("\(name) is installed, but does not answer: see \(log)")
    }
    Console.say("Installed and started \(folder)/\(name). \(log) shows its log.")
    let lingers = scope == .system || realPath("/var/lib/systemd/linger/\(user)") != nil
    Console.say(
      lingers
        ? "It starts at boot, and outlasts a logout."
        : "It runs while you are logged in. To keep it running after you log out, run `loginctl enable-linger`.")
  }

  static func uninstall(_ folders: [(root: String, watch: LocalWatch)]) throws {
    if let unknown = folders.first(where: { $0.watch.root == nil }) {
      throw CommandFailure(
        "\(unknown.root) has no data in \(unknown.watch.dataDirectory): check the folder and --data-dir", code: .unknown
      )
    }
    for unit in try units(of: folders.map(\.watch)) {
      try remove(unit)
      Console.say("removed \(unit)")
    }
    if let busy = folders.first(where: \.watch.isRunning) {
      throw CommandFailure("\(busy.root) is being watched: stop that process first")
    }
    for (root, watch) in folders {
      // The trash behind a link belongs to another folder.
      if realPath(root) == root, RootGuard.hasBeenKept(root) {
        do { try Trash(in: FolderRoot(path: root)).remove() } catch {
          throw CommandFailure("the trash of \(root) cannot be removed: \(error)")
        }
      }
      try removeData(of: watch)
      let isEngine = root.hasPrefix(EngineAddress.scheme)
      Console.say(
        isEngine
          ? "removed Leasehold's data about \(root); its images are kept"
          : "removed Leasehold's data and trash for \(root); its files are kept"
      )
    }
  }

  /// A `--data-dir` may hold other files too, and stays then.
  private static func removeData(of watch: LocalWatch) throws {
    let name = watch.cache
    let ofNode = ["member", "api.sock", "events.sock", "etcd.sock", "chronicle-\(name).ring", "insight-\(name).state"]
    let own = ofNode + HostedJanitors.fileNames(of: name)
    let paths = own.map { "\(watch.dataDirectory)/\($0)" } + StartReserve(dataDirectory: watch.dataDirectory).paths
    for path in paths + LocalWatch.File.allCases.reversed().map(watch.path) {
      for file in [path, path + ".new"] where realPath(file) != nil { try FileManager.default.removeItem(atPath: file) }
    }
    if rmdir(watch.dataDirectory) != 0 { Console.say("\(watch.dataDirectory) stays: \(describe(errno))") }
  }

  /// Refuses a unit that also watches other folders.
  private static func units(of watches: [LocalWatch]) throws -> [String] {
    let units = Set(watches.compactMap { $0[.unit] }).filter { realPath(path(of: $0)) != nil }
    let others = LocalWatch.all(in: Array(watches[0].dataDirectory.utf8).parentPath.pathText).filter { other in
      other[.unit].map(units.contains) == true && !watches.contains { $0.root == other.root }
    }
    let roots = others.compactMap(\.root).map(\.shellWord).joined(separator: " ")
    if let unit = others.first?[.unit] {
      throw CommandFailure("\(unit) also watches \(roots): name all its folders", code: .usage)
    }
    return units.sorted()
  }

  private static func remove(_ unit: String) throws {
    let scope = UnitScope(of: unit)
    let folder = scope.folder
    try scope.run("disable", "--now", unit)
    if let reason = WholeFile.remove("\(folder)/\(unit)") {
      throw CommandFailure("\(folder)/\(unit) cannot be removed: \(reason)")
    }
    try scope.run("daemon-reload")
  }

  /// The path by which the program was started. A link is kept, because an upgrade may remove the version that it leads to.
  private static var programPath: String {
    let own = resolvedPath("/proc/self/exe")
    let typed = (try? Invocation.arguments())?.first ?? own
    let folders = (environment["PATH"] ?? "").split(separator: ":")
    let candidates = typed.contains("/") ? [typed] : folders.map { "\($0)/\(typed)" }
    return candidates.first { realPath($0) == own }.map(FileAccess.absolute) ?? own
  }

  private static func text(_ arguments: [String]) -> String {
    // These decide where the data is, and which folders are personal.
    let variables = ["HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"].compactMap {
      name in
      environment[name].map { quoted("\(name)=\($0)") }
    }
    let program = programPath
    // systemd refuses these characters in the name of the program, but not in its arguments.
    let needsShell = program.unicodeScalars.contains { $0 < " " || "'\"\\*?[\u{7f}".unicodeScalars.contains($0) }
    let command = (needsShell ? ["/bin/sh", "-c", #"exec "$0" "$@""#] : []) + [program] + arguments
    let words = command.prefix(1) + command.dropFirst().map { $0.replacing("$", with: "$$") }
    // The package may be removed. Another path may be on a disk that is mounted late, so its unit keeps trying.
    let condition = realPath(program) == packagedProgram ? "ConditionPathExists=\(packagedProgram)\n" : ""
    return """
      # Written by `leasehold watch --install`. Run that again to change it.
      [Unit]
      Description=Leasehold keeps cache folders clean
      \(condition)
      [Service]
      Type=exec
      Environment=\(variables.joined(separator: " "))
      ExecStart=\(words.map(quoted).joined(separator: " "))
      Restart=on-failure
      RestartSec=30

      [Install]
      WantedBy=\(UnitScope.ofNewUnits == .user ? "default" : "multi-user").target

      """
  }

  private static func quoted(_ word: String) -> String {
    let parts = word.unicodeScalars.map { one -> String in
      if one == "%" { return "%%" }
      return one < " " || one == "\"" || one == "\\"
        ? "\\x" + String(0x100 + one.value, radix: 16).dropFirst() : String(one)
    }
    return "\"\(parts.joined())\""
  }
}
