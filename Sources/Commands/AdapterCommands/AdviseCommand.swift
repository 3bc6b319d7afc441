import ArgumentParser
import CommandSupport
import HostSupport
import InsightCore
import LeaseholdAdapters
import LeaseholdEntryCommands
import LeaseholdNodeAccess
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats

package struct AdviseCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "advise",
    abstract: "Compare the TTL and the size limit with others.")

  /// Reading more of the logs would take long, and change little.
  private static let maxLoggedUses = 20_000_000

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

  package init() {}

  package func validate() throws {
    if (accessLog == nil) != (bucket.s3 == nil) {
      throw ValidationError("--access-log and --s3 must be given together")
    }
  }

  package mutating func run() async throws {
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
    if choices.count > 1 {
      emitTable("TTL", choices, present: advice["ttl"]) { choice in
        (choice["ttl"], Advisor.text(Int64((choice["ttl"]?.seconds ?? 0) * 1_000)))
      }
    }
    if case .array(let sizes)? = advice["sizes"], !sizes.isEmpty {
      emitTable("SIZE LIMIT", sizes, present: advice["size"]) { choice in
        (choice["size"], Figures.bytes(choice["size"]?.whole ?? 0))
      }
    }
  }

  private func emitTable(
    _ title: String, _ choices: [JSONValue], present: JSONValue?, setting: (JSONValue) -> (JSONValue?, String)
  ) {
    let hasSizes = choices.contains { $0["peak_bytes"]?.whole ?? 0 > 0 }
    let unit = hasSizes ? "SIZE" : "ENTRIES"
    var table = TextTable([
      .right(title), .right("REBUILDS"), .right("MEAN \(unit)"), .right("PEAK \(unit)"), .left(""),
    ])
    for choice in choices {
      let (value, name) = setting(choice)
      let amounts = hasSizes ? ["bytes", "peak_bytes"] : ["entries", "peak_entries"]
      let figures = amounts.map { field -> String in
        guard let amount = choice[field]?.whole else { return "?" }
        return hasSizes ? Figures.bytes(amount) : Figures.count(amount)
      }
      let change = choice["misses_change"]?.seconds.map(Self.signedPercent) ?? "?"
      table.add([name, change] + figures + [value == present ? "now" : ""])
    }
    print()
    options.emit(table)
  }

  private func advice(from logs: BucketLogs) async throws -> JSONValue {
    let cache = try JSONValue.answer(try await options.client().succeed(.GET, try options.path("")).body)
    let name = try options.name()
    let settings = try CachePolicy.settings(of: cache["policy"] ?? .null, cache: name)
    let policy = try CachePolicy(name: name, settings: settings.map { ($0, $1) })
    let advisor = Advisor(policy: policy, source: .logs)
    let now = wallMilliseconds()
    let oldest = now - advisor.longestPastMilliseconds
    var sample = UseSample(at: now)
    var useCount = 0
    for batch in try await logs.list(choose: { $0.filter { $0.modifiedAtMilliseconds >= oldest } }) {
      guard useCount < Self.maxLoggedUses else { break }
      for use in try await logs.read(batch).uses {
        sample.add(logged: use.object, sizeBytes: use.sizeBytes, isWrite: use.isWrite, at: use.atMilliseconds)
        useCount += 1
      }
    }
    let advice = advisor.advice(sample, at: sample.lastUseAt ?? now)
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("cache", name)
      writer.member("time", timestamp: now)
      writer.member("since", timestamp: sample.begunAt)
      writer.member("ttl", secondsOfMilliseconds: policy.ttlMilliseconds)
      advice.encode(into: &writer)
    }
    return try JSONValue(parsing: writer.bytes)
  }

  private static func signedPercent(_ share: Double) -> String {
    share == 0 ? "0 %" : (share < 0 ? "-" : "+") + Figures.oneDecimal(abs(share) * 100) + " %"
  }
}
