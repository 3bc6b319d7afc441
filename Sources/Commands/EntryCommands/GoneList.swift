import ArgumentParser
import CommandSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import TextFormats

/// The list of `why 'PREFIX*'`, with its flags.
struct GoneList: ParsableArguments {
  @Option(help: "For a prefix: at most this many evictions (0: all).")
  var limit = 100
  @Option(
    help: ArgumentHelp("For a prefix: the next page, as the last line of a page names it.", valueName: "position"))
  var before: String?

  func validate() throws {
    if limit < 0 { throw ValidationError("--limit must be 0 or more") }
  }

  /// Returns false if nothing is known of the prefix.
  func show(_ prefix: String, _ names: EntryNames) async throws -> Bool {
    var count = 0
    var next = before
    var since: String?
    repeat {
      let size = min(limit == 0 ? .max : limit - count, Limits.maxListPage)
      let page = try await page(prefix, size: size, before: next, names)
      guard case .array(let entries)? = page["entries"] else {
        throw CommandFailure("the answer is not a page of evictions: check --api")
      }
      for entry in entries { print(names.options.json ? entry.jsonText : Self.line(of: entry)) }
      count += entries.count
      next = page["next"]?.plainText
      since = page["memory"]?["since"].map(Self.time)
    } while next != nil && (limit == 0 || count < limit)
    if count == 0, before == nil, try await names.entries(withPrefix: prefix, limit: 1).isEmpty { return false }
    if let next {
      Console.complain("Older ones follow with --before \(next), and --limit 0 lists all.")
    } else if let since {
      Console.complain("Nothing \(count > 0 ? "else " : "")of \(prefix.printable)* has been evicted since \(since).")
    } else {
      Console.warn("this sidecar keeps no history of the cache: that needs a --data-dir, and `memory` above 0")
    }
    if let share = names.share { Console.warn("this lists only the share \(share): ask the other nodes too") }
    return true
  }

  private func page(_ prefix: String, size: Int, before: String?, _ names: EntryNames) async throws -> JSONValue {
    let position = before.map { "&before=\($0.percentEncodedPath)" } ?? ""
    let path = try names.options.path("/gone?limit=\(size)&prefix=\(prefix.percentEncodedPath)\(position)")
    let answer = try await names.client.send(.GET, path)
    return try JSONValue.answer(SidecarClient.checked(answer).body)
  }

  private static func line(of entry: JSONValue) -> String {
    let key = entry["key"]?.plainText ?? "base64:\(entry["key64"]?.plainText ?? "")"
    let remarks = ["live": "; it is back", "evicting": "; a subscriber has yet to acknowledge it"]
    let reason = entry["because"]?.plainText ?? ""
    let state = entry["state"]?.plainText ?? ""
    let remark = remarks[state] ?? ""
    let size = Figures.bytes(entry["size"]?.whole ?? 0)
    let time = entry["went"]?["time"].map(Self.time) ?? ""
    return "\(time)  \(key) (\(size)): \(reason)\(remark)".printable
  }

  /// `2026-11-15 16:30:00 UTC`
  private static func time(_ stamp: JSONValue) -> String {
    String(stamp.plainText.dropLast().replacing("T", with: " ")) + " UTC"
  }
}
