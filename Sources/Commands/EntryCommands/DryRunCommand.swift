import ArgumentParser
import CommandSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats

package struct DryRunCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "dry-run", abstract: "List what expires by a given time without more hits.")

  @OptionGroup var options: CacheOptions
  @Option(help: "The time to look ahead to: relative (+1d, +12h) or absolute (2026-11-24T06:00:00Z).")
  var at: String = "+1d"
  @Option(help: "Show at most this many entries (0: all).")
  var limit: Int = 20

  package init() {}

  package func validate() throws {
    if limit < 0 { throw ValidationError("--limit must be 0 or more") }
  }

  /// The most lines that the API returns.
  private static let maxLines = 100_000

  package mutating func run() async throws {
    try await options.chooseCache()
    let lines = limit == 0 ? Self.maxLines : limit
    let path = try options.path("/dry-run?at=\(at.percentEncodedPath)&limit=\(lines)")
    let body = try await options.client().succeed(.GET, path).body
    if options.json { return print(body, terminator: "") }
    // The first line is the summary, the others are entries.
    var rest = body.split(separator: "\n")[...]
    guard let first = rest.popFirst(), case let summary = try JSONValue.answer(String(first)),
      let entries = summary["entries"]?.whole
    else { throw CommandFailure("the answer is not a dry run: check --api") }
    var table = TextTable([.right("LEFT"), .right("SIZE"), .left("WHY"), .left("KEY")])
    for line in rest {
      let entry = try JSONValue.answer(String(line))
      table.add([
        entry["state"]?.plainText == "evicting"
          ? "now" : entry["remaining"]?.seconds.map { Figures.duration(seconds: $0) } ?? "-",
        Figures.bytes(entry["size"]?.whole ?? 0), entry["why"]?.plainText ?? "-",
        entry["key"]?.plainText ?? entry["key64"].map { "base64:" + $0.plainText } ?? "?",
      ])
    }
    if let evicting = summary["evicting"], let count = evicting["entries"]?.whole, count > 0 {
      let size = Figures.bytes(evicting["bytes"]?.whole ?? 0)
      print(
        """
        \(Figures.count(count, "entry")), \(size) are being evicted, and will be deleted as soon as a janitor \
        or a callback processes them
        """)
    }
    if entries > 0 { options.emit(table) }
    let hidden = entries - (summary["shown"]?.whole ?? entries)
    if hidden > 0 {
      print("… and \(Figures.count(hidden)) more (--limit 0 shows \(Figures.count(Int64(Self.maxLines))))")
    }
    let by = summary["at"]?.plainText ?? at
    print(
      "\(Figures.count(entries, "entry")), \(Figures.bytes(summary["bytes"]?.whole ?? 0)) would be evicted by \(by)")
  }
}
