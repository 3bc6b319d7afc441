import ArgumentParser
import CommandSupport
import FolderCore
import FolderIO
import SystemCalls
import TextFormats

package struct ScanCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "scan", abstract: "Show your caches, and how much of them is unused.",
    discussion: "It changes nothing.")

  @Argument(
    help: ArgumentHelp(
      "The folders (default: the places of known tools, and the cache, data and hidden folders of your home).",
      valueName: "dir"))
  var folders: [String] = []
  @OptionGroup var rules: CleaningOptions
  @Option(
    help: ArgumentHelp(
      """
      Show the disk usage of this container engine: docker, podman or unix://PATH. With this option and no \
      folder, only the folders of CI runners are scanned.
      """,
      valueName: "address"))
  var engine: String?
  @Flag(help: "Print JSON, one object for each row.")
  var json = false

  package init() {}

  package func run() throws {
    let engineScan = try engine.map(EngineScan.init)
    let roots = engine != nil && folders.isEmpty ? RunnerPlaces.find() : folders.flatMap(Self.roots)
    try CleanCommand.checkProcessLimits()
    var search = CacheSearch(rules)
    var hasFailed = false
    if engine == nil, folders.isEmpty { try search.addUsualPlaces() }
    var seen: Set<String> = []
    for root in roots where seen.insert(root).inserted {
      do { try search.add(named: root) } catch let error as FolderError {
        Console.complain(error.description.printable)
        hasFailed = !folders.isEmpty
      }
    }
    var rows = search.rows.sorted { ($1.bytes, $0.place) < ($0.bytes, $1.place) }
    let runners = rows.filter(\.isUnwatchedRunner).map(\.place)
    let command = RunnerPlaces.command(for: runners, engineFlags: engineScan?.flags ?? [])
    for runner in runners.sorted(by: { RunnerPlaces.folders(of: $0).count < RunnerPlaces.folders(of: $1).count }) {
      let places = RunnerPlaces.folders(of: runner) + [runner]
      for index in rows.indices where places.contains(rows[index].place) {
        rows[index].target = nil
        rows[index].advice = engineScan == nil ? RunnerPlaces.command(for: [runner]) : command
      }
    }
    if let engineScan {
      for line in json ? engineScan.jsonLines(command: command) : engineScan.lines(command: command) { print(line) }
      if folders.isEmpty, rows.isEmpty { return }
    }
    if hasFailed, rows.isEmpty {
      throw CommandFailure("nothing was scanned; without a folder, `scan` finds the usual caches")
    }
    let table = ScanTable(rows: rows, flags: rules.words, isOfUsualPlaces: folders.isEmpty && engine == nil)
    let hints =
      engine == nil ? EngineScan.hints(tools: rows.compactMap(\.tool), looksAtUsualPlaces: folders.isEmpty) : []
    for line in json ? rows.map(json) : table.lines + hints { print(line) }
    if hasFailed { throw ExitCode.failure }
  }

  /// A runner's folder stands for its work folder too. A home is never scanned itself.
  private static func roots(of named: String) -> [String] {
    let root = resolvedPath(named)
    let ofRunner = RunnerPlaces.existingFolders(ofRunnerIn: root)
    if !ofRunner.isEmpty, RootGuard.refusal(of: FolderSettings(root: root)) != nil { return ofRunner }
    return [root] + ofRunner.filter { (try? FolderRoot(path: root))?.reaches($0) == false }
  }

  private func json(_ row: CacheSearch.Row) -> String {
    var writer = JSONWriter()
    writer.object { writer in
      if let tool = row.tool { writer.member("tool", tool) } else { writer.member("kind", row.kind) }
      writer.member("place", row.place)
      writer.member("entries", row.entries)
      writer.member("bytes", row.bytes)
      let names: [StaticString] = row.seesReads ? ["unused_7d", "unused_30d", "unused_90d"] : []
      for (step, name) in names.enumerated() { writer.member(name, row.idleBytes?[step] ?? 0) }
      writer.member("command", row.target.map { ScanTable.command($0.words(with: rules.words)) } ?? row.advice)
      if let reason = row.reason ?? (row.target?.isDryRun == true ? row.doubt : nil) { writer.member("reason", reason) }
      if let disk = row.disk { writer.member("disk_free", disk.freeBytes) }
    }
    return writer.bytes.pathText
  }
}
