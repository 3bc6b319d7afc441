import ArgumentParser
import FolderCleaner
import FolderCore
import FolderIO
import Glibc
import HostSupport
import SidecarCore
import TextFormats
import ToolProfiles

struct ScanCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "scan", abstract: "Show the size of your caches, and how much of them is unused. It changes nothing.")

  @Argument(help: ArgumentHelp("The folders (default: the usual places of all known tools).", valueName: "dir"))
  var folders: [String] = []
  @OptionGroup var rules: FolderOptions
  @Flag(help: "Print JSON, one object for each cache.")
  var json = false

  private struct Row {
    let cache: CleaningTotals.Cache
    let place: String
    let seesReads: Bool
    let command: String

    var bytes: Int64 { cache.all.bytes + cache.otherBytes }
  }

  private static let barWidth: Int64 = 10
  /// For what has been unused for 7, 30 and 90 days.
  private static let shades: [Character] = ["░", "▒", "█"]

  func run() throws {
    var (rows, hasFailed): ([Row], Bool) = ([], false)
    for root in folders.isEmpty ? Self.usualPlaces : folders.map(resolvedPath) {
      do { rows += try scan(root).filter { !folders.isEmpty || $0.cache.tool != nil } } catch let error as FolderError {
        Console.complain(error.description.printable)
        hasFailed = !folders.isEmpty
      }
    }
    if hasFailed, rows.isEmpty {
      throw CommandFailure("nothing was scanned; without a folder, `scan` finds the usual caches")
    }
    rows.sort { ($1.bytes, $0.place) < ($0.bytes, $1.place) }
    for line in json ? rows.map(Self.json) : Self.table(rows) { print(line) }
    if hasFailed { throw ExitCode.failure }
  }

  private func scan(_ root: String) throws -> [Row] {
    var settings = try rules.settings(root: root)
    settings.isDryRun = true
    let cleaner = try FolderCleaner(settings, progress: cleaningProgress)
    ProgressLine.show(during: cleaner.scan)
    for (reason, group) in cleaner.totals.kept.groups where reason.explanation.mark == .fault {
      Console.complain(reason.sentence(about: cleaner.folder.root.shown(group.example), count: group.count).printable)
    }
    return cleaner.totals.caches.filter { $0.all.entries + $0.otherBytes > 0 }.map { cache in
      let place = cleaner.folder.root.shown(cache.tool?.path ?? [])
      // A root never goes itself, and the flags may name paths below it.
      let target = cache.tool?.layout.whole == nil && rules.words.isEmpty ? place : root
      var command = (["leasehold", "clean", target] + rules.words).map(Self.quoted).joined(separator: " ")
      if cache.all.entries == 0, let own = cache.tool?.profile.ownCleaner { command = own }
      if CleanCommand.keeper(of: place) != nil { command = "Leasehold keeps it already" }
      return Row(cache: cache, place: place, seesReads: cleaner.seesReads, command: command)
    }
  }

  /// The places that exist, without those inside another.
  private static var usualPlaces: [String] {
    func expand(_ place: String) -> String? {
      let first = place.prefix { $0 != "/" }
      guard first == "~" || first.hasPrefix("$") else { return place }
      let value = getenv(first == "~" ? "HOME" : String(first.dropFirst())).map { String(cString: $0) }
      let standard = ["$XDG_CACHE_HOME": "~/.cache", "$XDG_DATA_HOME": "~/.local/share"][first].flatMap(expand)
      return (value?.isEmpty == false ? value : standard).map { $0 + place.dropFirst(first.count) }
    }
    let places = Set(Profile.all.flatMap(\.places).compactMap(expand).compactMap(realPath))
    return places.filter { place in !places.contains { $0 != place && place.path(below: $0) != nil } }.sorted()
  }

  private static func quoted(_ word: String) -> String {
    word.allSatisfy { $0.isLetter || $0.isNumber || "/._-=+@".contains($0) }
      ? word : "'\(word.replacing("'", with: "'\\''"))'"
  }

  /// The middle of a cell decides.
  private static func shade(of cell: Int64, in row: Row) -> Character {
    let middle: Int64 = (2 * cell + 1) * row.bytes / (2 * barWidth)
    return shades.indices.last { row.cache.idleBytes[$0] > middle }.map { shades[$0] } ?? "·"
  }

  private static func table(_ rows: [Row]) -> [String] {
    guard !rows.isEmpty else { return ["No cache was found. `leasehold scan DIR` looks at any other folder."] }
    var table = TextTable([
      .left("TOOL"), .left("PLACE"), .right("SIZE"), .right("UNUSED"), .left(""), .left("TO CLEAN"),
    ])
    let home = getenv("HOME").map { resolvedPath(String(cString: $0)) + "/" } ?? "~/"
    for row in rows {
      let bar = (0..<barWidth).map { shade(of: $0, in: row) }
      let place = row.place.hasPrefix(home) ? "~/" + row.place.dropFirst(home.count) : row.place
      let unused = row.seesReads ? [Figures.bytes(row.cache.idleBytes[0]), String(bar)] : ["?", "noatime"]
      let command = row.command.replacing("leasehold clean \(home)", with: "leasehold clean ~/")
      table.add(
        [row.cache.tool?.profile.name ?? "-", place.printable, Figures.bytes(row.bytes)] + unused + [command.printable])
    }
    let legend = zip(shades, CleaningTotals.Cache.idleDays).map { "\($0) \($1) days" }.joined(separator: ", ")
    return table.lines() + ["Unused for \(legend)"]
  }

  private static func json(_ row: Row) -> String {
    var writer = JSONWriter()
    writer.object { writer in
      if let tool = row.cache.tool { writer.member("tool", tool.profile.name) }
      writer.member("place", row.place)
      writer.member("entries", row.cache.all.entries)
      writer.member("bytes", row.bytes)
      let names: [StaticString] = row.seesReads ? ["unused_7d", "unused_30d", "unused_90d"] : []
      for (step, name) in names.enumerated() { writer.member(name, row.cache.idleBytes[step]) }
      writer.member("command", row.command)
    }
    return writer.bytes.pathText
  }
}
