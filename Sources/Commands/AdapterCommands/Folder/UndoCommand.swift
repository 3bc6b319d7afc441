import ArgumentParser
import CommandSupport
import FolderCommands
import FolderCore
import FolderIO
import Glibc
import HostSupport
import LeaseholdNodeAccess
import Primitives
import SidecarCore
import TextFormats

package struct UndoCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "undo", abstract: "List the trash, or restore what is in it.",
    discussion: """
      Without arguments, the command lists the trash of the current folder, or else of all folders that you or \
      the service watch. An entry stays in the trash for the time set by --grace. Restoring never overwrites a \
      file. Neither `leasehold watch` nor the service has to be running.
      """)

  @Argument(
    help: ArgumentHelp("Restore this file, or everything that was deleted from this folder.", valueName: "path"))
  var paths: [String] = []

  @Flag(help: "Restore everything that `leasehold undo` lists.")
  var all = false

  @Flag(help: "Only list what would be restored for these paths.")
  var list = false

  @Flag(help: "Print JSON, one object for each entry.")
  var json = false

  @Option(help: "Only the trash of the cache with this name.")
  var cache: String?

  @OptionGroup var connection: APIOptions

  private typealias Found = (trash: Trash, record: TrashRecord, path: String, item: TrashQueue.Item)

  package init() {}

  package func run() async throws {
    if paths.contains("") { throw ValidationError("a path is empty") }
    let isEachInCache = !paths.isEmpty && paths.allSatisfy { Self.root(of: resolvedPath($0)) != nil }
    let usual = isEachInCache ? [] : try await usualRoots()
    // A path outside of every cache may be a key.
    let wanted = paths.map { path in
      Self.root(of: resolvedPath(path)) == nil ? usual.map { resolvedPath("\($0)/\(path)") } : [resolvedPath(path)]
    }
    let entries = try Set(paths.isEmpty ? usual : wanted.joined().compactMap(Self.root)).sorted().flatMap(Self.entries)
    for (path, places) in zip(paths, wanted) where !list && !entries.contains(where: { Self.matches($0, places) }) {
      throw CommandFailure(
        "\(path) is not in a trash, so nothing was restored; `leasehold undo` lists what is in the trash",
        code: .unknown)
    }
    let places = Array(wanted.joined())
    let found = entries.filter { paths.isEmpty || Self.matches($0, places) }
    guard !found.isEmpty else { return json ? () : Console.say("The trash is empty.") }
    if list || paths.isEmpty && !all { show(found) } else { try restore(found) }
  }

  private func usualRoots() async throws -> [String] {
    if cache == nil, !connection.isGiven, let here = Self.root(of: resolvedPath(".")) { return [here] }
    let roots = try await KnownRoots.find(connection).filter { cache == nil || $0.cache == cache }.map(\.path)
    if let cache, roots.isEmpty {
      throw CommandFailure("no cache \(cache.printable) has a folder here", code: .unknown)
    }
    for root in roots where access("\(root)/\(FolderRules.trashName)", R_OK | X_OK) != 0 && errno == EACCES {
      Console.complain("Warning: this user may not read the trash of \(root.printable): run the command with sudo")
    }
    return roots.filter { RootGuard.hasBeenKept($0) && access("\($0)/\(FolderRules.trashName)", R_OK | X_OK) == 0 }
  }

  private static func matches(_ found: Found, _ places: [String]) -> Bool {
    places.contains { (found.path.path(below: $0) ?? $0.path(below: found.path)) != nil }
  }

  private static func root(of path: String) -> String? {
    sequence(first: Array(path.utf8), next: \.parentPath).prefix { !$0.isEmpty }.map(\.pathText).first(
      where: RootGuard.hasBeenKept)
  }

  /// The last deletion of each path.
  private static func entries(in path: String) throws -> [Found] {
    let root = try FolderRoot(path: path)
    let trash = try Trash(in: root)
    let (items, records) = try trash.leftovers { Console.complain($0.printable) }
    let sizes = Dictionary(items.map { ($0.name, $0.bytes) }, uniquingKeysWith: max)
    var (latest, unknown): ([FolderPath: Found], _) = ([:], items.count)
    for var item in items {
      guard let record = records[item.name], record.parts.allSatisfy({ sizes[$0.name] != nil }) else { continue }
      item.bytes = record.parts.reduce(0) { $0 + (sizes[$1.name] ?? 0) }
      latest[record.path] = (trash, record, root.shown(record.path), item)
      unknown -= record.parts.count
    }
    if unknown > 0 {
      Console.complain(
        "\(path)/\(FolderRules.trashName) also has \(Figures.count(unknown, "name")), partly deleted or without a known path"
          .printable)
    }
    return latest.values.sorted { $0.path < $1.path }
  }

  private func printJSON(_ found: Found, outcome: String, reason: String? = nil) {
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("path", found.path)
      writer.member("bytes", found.item.bytes)
      writer.member("deleted", timestamp: found.item.movedAtMilliseconds)
      writer.member("outcome", outcome)
      if let reason { writer.member("reason", reason) }
    }
    print(writer.bytes.pathText)
  }

  private func show(_ found: [Found]) {
    if json { return found.forEach { printJSON($0, outcome: "listed") } }
    var table = TextTable([.right("DELETED"), .right("SIZE"), .left("PATH")])
    for (_, _, path, item) in found {
      let seconds = Double(wallMilliseconds() - item.movedAtMilliseconds) / 1_000
      table.add(["\(Figures.duration(seconds: seconds)) ago", Figures.bytes(item.bytes), path.printable])
    }
    for line in table.lines() { print(line) }
    Console.complain(
      "`leasehold undo PATH` restores the entries at that path, and `leasehold undo --all` restores all entries.")
  }

  private func restore(_ found: [Found]) throws {
    var failures = 0
    for one in found {
      let (trash, record, path, _) = one
      let reason: String?
      do {
        reason =
          [.replaced: "a newer file is there already", .notInTrash: "its time in the trash has just ended"][
            try trash.restore(record)]
      } catch { reason = error.code == EBUSY ? "its tool holds a lock, so try again" : error.description }
      if json {
        printJSON(one, outcome: reason == nil ? "restored" : "failed", reason: reason)
      } else if let reason {
        Console.complain("not restored: \(path.printable): \(reason)")
      } else {
        Console.say("restored \(path)")
      }
      if reason != nil { failures += 1 }
    }
    if failures > 0 { throw ExitCode.failure }
  }
}
