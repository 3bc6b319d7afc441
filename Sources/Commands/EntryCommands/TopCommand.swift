import ArgumentParser
import CommandSupport
import Glibc
import InsightCore
import LeaseholdNodeAccess
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats

package struct TopCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "top",
    abstract: "Show live figures of the caches and the nodes.")

  @OptionGroup var connection: APIOptions
  @Option(help: "Seconds between two updates.")
  var interval: Double = 2
  @Option(help: "Stop after this many updates (0: never).")
  var count: Int = 0
  @Flag(help: "Print JSON, one object per update.")
  var json = false

  package init() {}

  package func validate() throws {
    if !(interval >= 0.1 && interval <= 3_600) { throw ValidationError("--interval must be from 0.1 to 3600 seconds") }
    if count < 0 { throw ValidationError("--count must be 0 or more") }
  }

  package func run() async throws {
    let client = try connection.connect()
    let isTerminal = isatty(STDOUT_FILENO) == 1
    var last: CacheSample?
    for look in 1... {
      let sample = try await look == 1 ? CacheSample(client) : nextSample(client)
      if json {
        print(sample.jsonText(since: last))
      } else {
        if isTerminal { print("\u{1b}[H\u{1b}[2J", terminator: "") }
        for line in sample.lines(since: last) { print(line) }
        if !isTerminal { print("") }
      }
      Console.flush()
      if look == count { return }
      last = sample
      try await Task.sleep(for: .seconds(interval))
    }
  }

  /// Waits while the sidecar is away, for example because its node restarts.
  private func nextSample(_ client: SidecarClient) async throws -> CacheSample {
    var isWaiting = false
    while true {
      do { return try await CacheSample(client) } catch let failure as CommandFailure where failure.code == .unavailable
      {
        if !isWaiting { Console.complain("waiting: \(failure.description.printable)") }
        isWaiting = true
      }
      try await Task.sleep(for: .seconds(interval))
    }
  }
}

/// The state of a sidecar at one moment.
private struct CacheSample {
  private struct Counters {
    var hits = 0.0
    var evictions = 0.0
  }

  private let takenAt = ContinuousClock.now
  private let status: JSONValue
  private let subscribers: JSONValue
  private let cluster: JSONValue
  private var counters: [String: Counters] = [:]
  private var renewals = 0.0
  private var lost = 0.0

  init(_ client: SidecarClient) async throws {
    status = try JSONValue.answer(try await client.succeed(.GET, "/v1/status").body)
    subscribers = try JSONValue.answer(try await client.succeed(.GET, "/v1/subscribers").body)
    cluster = try JSONValue.answer(try await client.succeed(.GET, "/v1/cluster").body)
    for line in try await client.succeed(.GET, "/metrics").body.split(separator: "\n") where !line.hasPrefix("#") {
      guard let space = line.lastIndex(of: " "), let value = Double(line[line.index(after: space)...]) else { continue }
      let name = line.prefix { $0 != "{" && $0 != " " }
      let cache = Self.label("cache", in: line)
      switch name {
      case "leasehold_hits_total": counters[cache, default: Counters()].hits += value
      case "leasehold_evictions_total": counters[cache, default: Counters()].evictions += value
      case "leasehold_renewals_total": renewals += value
      case "leasehold_hook_lost_total": lost += value
      default: break
      }
    }
  }

  private static func label(_ name: String, in line: Substring) -> String {
    let mark = "\(name)=\""
    guard let start = line.firstRange(of: mark)?.upperBound else { return "" }
    return String(line[start...].prefix { $0 != "\"" })
  }

  /// The rate since the last sample; nil for the first one.
  private func rate(_ path: (CacheSample) -> Double, _ last: CacheSample?) -> Double? {
    last.map { max(0, path(self) - path($0)) / max(0.001, (takenAt - $0.takenAt) / .seconds(1)) }
  }

  private var caches: [JSONValue] {
    if case .array(let caches)? = status["caches"] { caches } else { [] }
  }

  func lines(since last: CacheSample?) -> [String] {
    var table = TextTable([
      .left("CACHE"), .left("TTL"), .right("LIVE"), .right("BYTES"), .right("EVICTING"), .right("HITS/S"),
      .right("EVICTED/S"), .right("HITS"), .right("EVICTED"), .left("REPORTS"),
    ])
    for cache in caches {
      let name = cache["cache"]?.plainText ?? "?"
      let own = counters[name] ?? Counters()
      func total(_ what: String, _ state: String, _ text: (Int64) -> String) -> String {
        cache["counted"] == .bool(false) ? "counting" : text(cache[what]?[state]?.whole ?? 0)
      }
      table.add([
        name, cache["policy"]?["ttl"]?.plainText ?? "?", total("entries", "live", Figures.count),
        total("bytes", "live", Figures.bytes), total("entries", "evicting", Figures.count),
        rate({ $0.counters[name]?.hits ?? 0 }, last).map(Figures.rate) ?? "-",
        rate({ $0.counters[name]?.evictions ?? 0 }, last).map(Figures.rate) ?? "-",
        Figures.count(Int64(own.hits)),
        status["evictor"] == .bool(false) && own.evictions == 0 ? "elsewhere" : Figures.count(Int64(own.evictions)),
        Self.stateOfReports(of: cache),
      ])
    }
    let renewing = rate({ $0.renewals }, last).map { ", \(Figures.rate($0))/s" } ?? ""
    var lines = table.lines()
    lines.append(
      "renewals \(Figures.count(Int64(renewals)))\(renewing); lost reports \(Figures.count(Int64(lost))); "
        + "waiting for the store \(status["backlog"]?.plainText ?? "-"); journal at "
        + (status["journal"]?["head"]?.plainText ?? "-"))
    return lines + faultLines + subscriberLines + nodeLines + attachedLines
  }

  private static func stateOfReports(of cache: JSONValue) -> String {
    ShownWords.stateOfReports(cache["hearing"]?["state"]?.plainText ?? "-")
  }

  /// Why hits of some caches are not received.
  private var faultLines: [String] {
    caches.flatMap { cache -> [String] in
      guard case .array(let faults)? = cache["hearing"]?["faults"] else { return [] }
      return faults.map { fault in
        let source = fault["source"]?.plainText ?? "?"
        return "\(cache["cache"]?.plainText ?? "?") is not tracked: \(source): \(fault["reason"]?.plainText ?? "?")"
          + " (leasehold doctor says more)"
      }
    }
  }

  private var subscriberLines: [String] {
    guard case .array(let all)? = subscribers["subscribers"], !all.isEmpty else { return ["no subscribers"] }
    var table = TextTable([
      .left("SUBSCRIBER"), .left("CONNECTED"), .right("BEHIND"), .right("UNACKED"), .right("PARKED"),
    ])
    for subscriber in all {
      let behind = (subscriber["head"]?.whole ?? 0) - (subscriber["acked"]?.whole ?? 0)
      table.add([
        subscriber["name"]?.plainText ?? "?", subscriber["connected"] == .bool(true) ? "yes" : "no",
        Figures.count(max(0, behind)), subscriber["unacked"]?.plainText ?? "-", subscriber["parked"]?.plainText ?? "-",
      ])
    }
    return [""] + table.lines()
  }

  /// Nodes that are not up come first.
  private var nodeLines: [String] {
    guard case .array(let all)? = cluster["nodes"], !all.isEmpty else { return [] }
    var table = TextTable([.left("NODE"), .left("STATE"), .right("FOR"), .right("LAST BEAT"), .left("ADDRESS")])
    let states = ["down", "late", "up"]
    let ranked = all.map { (states.firstIndex(of: $0["state"]?.plainText ?? "") ?? 0, $0) }
    for (_, node) in ranked.sorted(by: { ($0.0, $0.1["name"]?.plainText ?? "") < ($1.0, $1.1["name"]?.plainText ?? "") }
    ) {
      table.add([
        node["name"]?.plainText ?? "?", node["state"]?.plainText ?? "?",
        Figures.duration(seconds: node["in_state"]?.seconds ?? 0),
        Figures.duration(seconds: node["last_beat"]?.seconds ?? 0), node["address"]?.plainText ?? "-",
      ])
    }
    return [""] + table.lines()
      + (cluster["stale"] == .bool(true)
        ? ["the store does not answer: the nodes are shown with their last known status"] : [])
  }

  private var attachedLines: [String] {
    let attached = Checkup.Attached.list(in: cluster)
    guard !attached.isEmpty else { return [] }
    var table = TextTable([.left("ATTACHED"), .left("MEMBER"), .left("ROLE"), .left("TEMPORARY")])
    for one in attached { table.add([one.name, one.member, one.role ?? "-", one.isTemporary ? "yes" : "no"]) }
    return [""] + table.lines()
  }

  func jsonText(since last: CacheSample?) -> String {
    let rates = caches.map { cache -> JSONMember in
      let name = cache["cache"]?.plainText ?? "?"
      let hits = rate({ $0.counters[name]?.hits ?? 0 }, last) ?? 0
      return JSONMember(name, .number(hits))
    }
    return JSONValue.object([
      JSONMember("status", status), JSONMember("subscribers", subscribers["subscribers"] ?? .array([])),
      JSONMember("nodes", cluster["nodes"] ?? .array([])),
      JSONMember("attached", cluster["attached"] ?? .array([])),
      JSONMember("hits_per_second", .object(rates)),
    ]).jsonText
  }
}
