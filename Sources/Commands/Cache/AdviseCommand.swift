import Adapters
import ArgumentParser
import HostSupport
import InsightCore
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats

struct AdviseCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "advise", abstract: "Say whether a cache's TTL fits its use, and what other TTLs would change.")

  @OptionGroup var options: CacheOptions
  @Option(
    help: ArgumentHelp(
      """
      Base the advice on the existing S3 server access logs at this location, for the cache that --s3 names. \
      Nothing is changed.
      """,
      valueName: "bucket[/prefix]"))
  var accessLog: String?
  @OptionGroup var bucket: BucketOptions

  func validate() throws {
    if (accessLog == nil) != (bucket.s3 == nil) {
      throw ValidationError("--access-log and --s3 must be given together")
    }
  }

  mutating func run() async throws {
    try await options.chooseCache()
    let advice: JSONValue
    if let logs = try accessLog.flatMap(bucket.logs) {
      advice = try await self.advice(from: logs)
    } else {
      advice = try JSONValue.answer(try await options.client().succeed(.GET, try options.path("/advice")).body)
    }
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

  private func advice(from logs: BucketLogs) async throws -> JSONValue {
    let cache = try JSONValue.answer(try await options.client().succeed(.GET, try options.path("")).body)
    let name = try options.name()
    let settings = try CachePolicy.settings(of: cache["policy"] ?? .null, cache: name)
    var advisor = Advisor(policy: try CachePolicy(name: name, settings: settings.map { ($0, $1) }), live: EntryAmount())
    let now = wallMilliseconds()
    let oldest = now - advisor.longestPastMilliseconds
    var past = PastUses()
    for batch in try await logs.list(choose: { $0.filter { $0.modifiedAtMilliseconds >= oldest } }) where !past.isFull {
      for use in try await logs.read(batch).uses {
        past.add(use.object, at: use.atMilliseconds, sizeBytes: use.sizeBytes, isWrite: use.isWrite)
      }
    }
    let advice = advisor.advice(&past)
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("cache", name)
      writer.member("time", timestamp: now)
      writer.member("since", timestamp: past.beginMilliseconds ?? now)
      writer.member("ttl", secondsOfMilliseconds: advisor.policy.ttlMilliseconds)
      advice.encode(live: advisor.live, into: &writer)
    }
    return try JSONValue(parsing: writer.bytes)
  }

  private static func signed(_ value: Double) -> String {
    signed(Int64((value * 10).rounded())) { Figures.oneDecimal(Double($0) / 10) }
  }

  private static func signed(_ value: Int64, _ text: (Int64) -> String) -> String {
    value == 0 ? "0" : (value < 0 ? "-" : "+") + text(value < 0 ? 0 &- value : value)
  }
}
