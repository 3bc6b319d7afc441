import ArgumentParser
import CommandSupport
import Glibc
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats

package struct HitCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "hit", abstract: "Report a use of entries, which renews their leases.")

  @OptionGroup var options: CacheOptions
  @Argument(help: "Keys or paths. Give - to read them from standard input, one per line.")
  var keys: [String]

  private static let keysPerRequest = 10_000

  package init() {}

  package mutating func run() async throws {
    let names = try await EntryNames(&options, for: keys.first)
    if keys == ["-"] { return try await report(names) }
    var failures = KeyFailures()
    for argument in keys {
      var meant: [Bytes] = []
      try await failures.attempt { meant = try await names.keys(argument) }
      for key in meant { try await failures.attempt { try await hit(key, names) } }
    }
    try failures.exitIfAny()
  }

  private func hit(_ key: Bytes, _ names: EntryNames) async throws {
    let isNew = try await names.succeed(.POST, "hit", key).status == 201
    // Scripts compare the word.
    let isForPerson: Bool = !options.json && isatty(STDOUT_FILENO) == 1
    let renewal: String = isForPerson ? "live: its lease is renewed" : "live"
    options.say(isNew ? "registered" : renewal, key: key.text ?? "\(key)")
    Self.warnOfPattern(in: key.array)
  }

  private static func warnOfPattern(in key: [UInt8]) {
    guard key.contains(UInt8(ascii: "*")) || key.last == UInt8(ascii: "/") else { return }
    SidecarClient.warnOnce("hit takes no pattern or prefix, so \(Bytes(key)) is one key, and renews no other entry")
  }

  private func report(_ names: EntryNames) async throws {
    let client = names.client
    var sums: [String: Int64] = ["hits": 0, "renewed": 0, "coalesced": 0, "registered": 0]
    var refused: [(what: String, keys: [JSONValue])] = [("unknown", []), ("evicting", [])]
    var body: [UInt8] = []
    var count = 0
    func send() async throws {
      if count == 0 { return }
      let answer = try JSONValue.answer(
        try await client.succeed(.POST, try options.path("/hits"), body: body).body)
      for name in sums.keys { sums[name]! += answer[name]?.whole ?? 0 }
      if case .array(let warnings)? = answer["warnings"] {
        for warning in warnings { SidecarClient.warnOnce(warning.plainText) }
      }
      for index in refused.indices {
        if case .array(let keys)? = answer[refused[index].what] { refused[index].keys += keys }
      }
      (body, count) = ([], 0)
    }
    var lines = InputLines()
    var failures = KeyFailures()
    while let line = try lines.next() {
      let key = try names.listedKey(line)
      Self.warnOfPattern(in: key)
      // `find ./` begins with the folder itself.
      if key.isEmpty || key.elementsEqual("./".utf8) { continue }
      try await failures.attempt {
        try KeyFailures.check(KeyEncoding.withoutDot(Bytes(key)) ?? Bytes(key))
        body += Self.listed(key)
        count += 1
      }
      if count == Self.keysPerRequest { try await send() }
    }
    try await send()
    finish(sums, refused)
    try failures.exitIfAny()
    if !refused[0].keys.isEmpty { throw ExitCode(CommandFailure.Code.unknown.rawValue) }
    if !refused[1].keys.isEmpty { throw ExitCode(CommandFailure.Code.evicting.rawValue) }
    if sums["hits"] == 0 { Console.warn("the standard input had no key, so nothing was renewed") }
  }

  /// The line of the request for this key.
  private static func listed(_ key: [UInt8]) -> [UInt8] {
    guard let text = String(validating: key, as: UTF8.self) else {
      // A file name may be invalid UTF-8. It is sent in base64, without a leading `./`, which the API removes only from
      // text.
      let name = (try? KeyEncoding.key(listed: Bytes(key))) ?? Bytes(key)
      return Array("{\"key64\":\"\(Base64.text(of: name))\"}\n".utf8)
    }
    // The API reads a line that begins with a brace as JSON, so such a key must be encoded.
    return text.hasPrefix("{") ? Array("{\"key\":\(JSONValue.text(text).jsonText)}\n".utf8) : key + [0x0a]
  }

  private func finish(_ sums: [String: Int64], _ refused: [(what: String, keys: [JSONValue])]) {
    if options.json {
      let members = sums.sorted { $0.key < $1.key }.map { JSONMember($0.key, .integer($0.value)) }
      return print(JSONValue.object(members + refused.map { JSONMember($0.what, .array($0.keys)) }).jsonText)
    }
    for (what, keys) in refused { for key in keys { print("\(what)  \(key.plainText)") } }
    print(
      "\(sums["hits"]!) \(sums["hits"] == 1 ? "hit" : "hits"): \(sums["renewed"]!) renewed, \(sums["coalesced"]!) within the window, "
        + "\(sums["registered"]!) registered")
  }
}

package struct ShowCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show one entry, or a cache's settings and totals.")

  @OptionGroup var options: CacheOptions
  @Argument(help: "An entry's key. Without a key, the cache's settings and totals are shown.")
  var key: String?

  package init() {}

  package mutating func run() async throws {
    let names = try await EntryNames(&options, for: key)
    if case .key(let meant)? = try key.map({ try names.target($0) }) { key = meant }
    let path = try options.path(
      key.map { EntryNames.path(of: Bytes(Invocation.typedBytes(of: $0)), in: "entries") } ?? "")
    let value = try JSONValue.answer(try await options.client().succeed(.GET, path).body)
    if options.json { return print(value.jsonText) }
    var table = TextTable([.left(""), .left("")])
    let rows = Self.rows(value, prefix: "")
    // Scripts read every row.
    let isCacheForPerson: Bool = key == nil && isatty(STDOUT_FILENO) == 1
    let isBrief: Bool = isCacheForPerson && names.hasFolder
    for row in rows where !isBrief || Self.isEssential(row[0]) {
      let text: String = isCacheForPerson ? ShownWords.explained(row[1], of: row[0]) : row[1]
      table.add([row[0].printable, text.printable])
    }
    for line in table.lines(hasHead: false) { print(line) }
    if isBrief { print("`leasehold doctor` says whether all is well, and --json has every detail.") }
  }

  private static func isEssential(_ row: String) -> Bool {
    let whole = ["cache", "folder root", "policy ttl", "entries live", "bytes live"]
    return whole.contains(row) || ["policy size", "overrides", "pins"].contains(where: row.hasPrefix)
  }

  /// One row for each member. Members of nested objects have the outer name in front.
  private static func rows(_ value: JSONValue, prefix: String) -> [[String]] {
    guard case .object(let members) = value else { return [[prefix, value.plainText]] }
    return members.flatMap { member -> [[String]] in
      // The names of labels are the user's own.
      let word = prefix == "labels" ? member.name : ShownWords.field(member.name)
      let name = prefix.isEmpty ? word : "\(prefix) \(word)"
      switch member.value {
      case .text(let state) where name == "reports state": return [[prefix, ShownWords.stateOfReports(state)]]
      case .object where value["counted"] == .bool(false) && ["entries", "bytes"].contains(name):
        return [[name, "counting"]]
      case .object: return rows(member.value, prefix: name)
      case .array(let values) where values.contains { $0["source"] != nil || $0["subscriber"] != nil }:
        return values.flatMap { rows($0, prefix: name) }
      case .array(let values):
        return [[name, values.isEmpty ? "-" : values.map(\.plainText).joined(separator: ", ")]]
      default: return [[name, shown(member)]]
      }
    }
  }

  private static func shown(_ member: JSONMember) -> String {
    switch member.name {
    case "remaining", "idle", "age":
      if let seconds = member.value.seconds { return Figures.duration(seconds: seconds) }
    case "told":
      if let seconds = member.value.seconds { return Figures.duration(seconds: seconds) + " ago" }
    case "size":
      if let bytes = member.value.whole { return "\(Figures.count(bytes)) B" }
    case "high", "low", "hard", "free":
      if case .text(let text) = member.value, let bytes = ByteSizeText.bytes(text) {
        return ByteSizeText.shortText(bytes: bytes)
      }
    default: break
    }
    return member.value.plainText
  }
}

package struct ListCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "ls", abstract: "List the entries, and when they expire.")

  @OptionGroup var options: CacheOptions

  @Option(help: "Only keys that start with this.")
  var prefix: String = ""
  @Option(help: "Only 'live' or 'evicting' entries.")
  var state: String?
  @Option(
    help: "Only entries with this label: NAME or NAME=VALUE (repeatable; an entry must have all the given labels).")
  var label: [String] = []
  @Option(help: "At most this many entries (0: all).")
  var limit: Int = 0
  @Flag(help: "List subscribers instead of entries.")
  var subscribers = false

  package init() {}

  package func validate() throws {
    if limit < 0 { throw ValidationError("--limit must be 0 or more") }
  }

  package mutating func run() async throws {
    if subscribers { return try await listSubscribers(try options.client()) }
    let caches = options.hasName ? [try options.name()] : try await CacheChoice(options).cachesToList
    var query = label.map { "&label=\($0.percentEncodedPath)" }.joined()
    if !prefix.isEmpty { query += "&prefix=\(prefix.percentEncodedPath)" }
    if let state { query += "&state=\(state.percentEncodedPath)" }
    var remaining = limit == 0 ? Int.max : limit
    for cache in caches where remaining > 0 {
      options.cache = cache
      if caches.count > 1, !options.json { print((cache == caches[0] ? "" : "\n") + "\(cache):") }
      var isFirst = true
      try await options.pages(try options.client(), query: query, limit: remaining) { entries in
        remaining -= entries.count
        show(entries, of: caches.count > 1 ? cache : nil, hasHead: exchange(&isFirst, with: false))
      }
    }
  }

  /// `cache` is given if several are listed.
  private func show(_ entries: [JSONValue], of cache: String?, hasHead: Bool) {
    guard !options.json else {
      for entry in entries { print((cache.map { WatchGroup.naming($0, in: entry) } ?? entry).jsonText) }
      return
    }
    var table = TextTable([.left("STATE"), .right("GEN"), .right("LEFT"), .right("IDLE"), .right("SIZE"), .left("KEY")])
    for entry in entries {
      let time = { (name: String) in entry[name]?.seconds.map { Figures.duration(seconds: $0) } ?? "-" }
      table.add([
        Self.state(of: entry), entry["gen"]?.plainText ?? "?", time("remaining"), time("idle"),
        Figures.bytes(entry["size"]?.whole ?? 0),
        entry["key"]?.plainText.printable ?? entry["key64"].map { "base64:" + $0.plainText } ?? "?",
      ])
    }
    for line in table.lines(hasHead: hasHead) { print(line) }
  }

  private static func state(of entry: JSONValue) -> String {
    let kept = ["pinned", "held"].first { entry[$0] == .bool(true) }
    return [entry["state"]?.plainText ?? "?", kept].compactMap { $0 }.joined(separator: " ")
  }

  private func listSubscribers(_ client: SidecarClient) async throws {
    let answer = try JSONValue.answer(try await client.succeed(.GET, "/v1/subscribers").body)
    guard case .array(let subscribers)? = answer["subscribers"] else {
      throw CommandFailure("the answer is not a list of subscribers: check --api")
    }
    if options.json { return subscribers.forEach { print($0.jsonText) } }
    let names = ["connected", "acked", "head", "unacked", "parked", "redelivered"]
    var table = TextTable([.left("NAME")] + names.map { .right($0.uppercased()) })
    for subscriber in subscribers {
      table.add([subscriber["name"]?.plainText ?? "?"] + names.map { subscriber[$0]?.plainText ?? "-" })
    }
    options.emit(table)
  }
}
