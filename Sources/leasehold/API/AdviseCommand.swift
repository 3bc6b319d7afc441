import ArgumentParser
import InsightCore
import NIOHTTP1
import SidecarCore
import TextFormats

struct AdviseCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "advise", abstract: "Say whether a cache's TTL fits its use, and what other TTLs would change.")

  @OptionGroup var options: CacheOptions

  func run() async throws {
    let body = try await options.client().succeed(.GET, try options.path("/advice")).body
    let advice = try JSONValue.answer(body)
    guard let text = advice["text"]?.plainText, case .array(let choices)? = advice["options"] else {
      throw CommandFailure("the answer is not a sidecar's advice: is --api right?")
    }
    if options.json { return print(advice.jsonText) }
    print(text)
    if choices.count < 2 { return }
    var table = TextTable([.right("TTL"), .right("HITS"), .right("ENTRIES"), .right("SIZE"), .left("")])
    for choice in choices {
      table.add([
        choice["ttl"]?.seconds.map { Advisor.text(Int64($0 * 1_000)) } ?? "?",
        Self.signed(choice["hits_change"]?.seconds.map { $0 * 100 } ?? 0) + " %",
        Self.signed(choice["entries_change"]?.whole ?? 0) { Figures.count($0) },
        Self.signed(choice["bytes_change"]?.whole ?? 0) { Figures.bytes($0) },
        choice["ttl"]?.seconds == advice["ttl"]?.seconds ? "now" : "",
      ])
    }
    print()
    options.emit(table)
  }

  private static func signed(_ value: Double) -> String {
    signed(Int64((value * 10).rounded())) { Figures.oneDecimal(Double($0) / 10) }
  }

  private static func signed(_ value: Int64, _ text: (Int64) -> String) -> String {
    value == 0 ? "0" : (value < 0 ? "-" : "+") + text(value < 0 ? 0 &- value : value)
  }
}
