import ArgumentParser
import CommandSupport
import FoundationEssentials
import Glibc
import LeaseholdNodeAccess
import Primitives
import TextFormats

/// What the commands `pipeline` and `confirm` share.
struct EngineOptions: ParsableArguments {
  @OptionGroup var connection: APIOptions
  @Flag(help: "Print JSON, one object per line.")
  var json = false

  /// Repeats the request for a few seconds while nothing answers. `doing` completes "cannot …".
  func answer(to request: SidecarCalls.Request, doing: String) async throws -> SidecarClient.Answer {
    let notice = OutageNotice("cannot \(doing)")
    let end = ContinuousClock.now + SidecarCalls.patience
    let calls = try await SidecarCalls.find(connection, until: end, notice)
    return try await calls.persistently(request, until: end, notice)
  }

  /// Like `answer`, but throws for a refusal.
  func ask(_ request: SidecarCalls.Request, doing: String) async throws -> JSONValue? {
    let answer = try SidecarClient.checked(try await self.answer(to: request, doing: doing))
    return answer.body.isEmpty ? nil : try JSONValue.answer(answer.body)
  }

  /// The items of all pages of `/v1/NAME`.
  func list(_ name: String, query: [String] = []) async throws -> [JSONValue] {
    var items: [JSONValue] = []
    var after: [String] = []
    while true {
      let target = "/v1/\(name)?" + (query + after + ["limit=\(Limits.maxListPage)"]).joined(separator: "&")
      let page = try await ask(SidecarCalls.Request(.GET, target), doing: "list the \(name)")
      if case .array(let more)? = page?[name] { items += more }
      guard case .text(let next)? = page?["next"] else { return items }
      after = ["after=\(PercentEncoding.encoded(next.utf8))"]
    }
  }

  /// Prints the answer with `--json`, and otherwise the sentence.
  func show(_ answer: JSONValue?, as sentence: String) { print(json ? answer?.jsonText ?? "{}" : sentence.printable) }

  /// Prints each item with `--json`, and otherwise a table.
  func show(_ items: [JSONValue], columns: [String], row: (JSONValue) -> [String]) {
    var table = TextTable(columns.map(TextTable.Column.left))
    for item in items {
      if json { print(item.jsonText) } else { table.add(row(item).map(\.printable)) }
    }
    if !json { for line in table.lines() { print(line) } }
  }
}

/// The author and the reason of a cancel or a decision.
struct RemarkOptions: ParsableArguments {
  @Option(help: ArgumentHelp("Who does this (default: your user name).", valueName: "name"))
  var by: String?
  @Option(help: ArgumentHelp("A comment.", valueName: "text"))
  var note = ""

  var fields: [String: String] { ["by": by ?? Self.userName, "note": note] }

  private static var userName: String {
    if let invoker = ProcessInfo.processInfo.environment["SUDO_USER"] { return invoker }
    return getpwuid(getuid()).map { String(cString: $0.pointee.pw_name) } ?? "user \(getuid())"
  }
}

extension JSONValue {
  /// The text of a field; empty if there is none.
  func word(_ name: String) -> String {
    if case .text(let text)? = self[name] { text } else { "" }
  }

  /// For example ` by ada: wrong branch`.
  var remarkText: String {
    let by = word("by").isEmpty ? "" : " by \(word("by"))"
    let comment = word(self["comment"] == nil ? "note" : "comment")
    return comment.isEmpty ? by : "\(by): \(comment)"
  }
}
