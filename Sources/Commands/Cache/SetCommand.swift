import ArgumentParser
import InsightCore
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats
import Wire

struct SetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Change the TTL or a limit of a running cache.",
    discussion: """
      If the change shortens the TTL of existing entries, the command shows how many would expire immediately, and \
      asks first. It also shows what a new `size` would evict, and asks if it runs on a terminal. These settings \
      override the flags and the config file. They persist across restarts, and apply on all machines of a cluster.
      """)

  @OptionGroup var options: CacheOptions

  @Flag(name: [.short, .long], help: "Do not ask.")
  var yes = false

  @Argument(
    help: ArgumentHelp(
      "Settings such as ttl=3d. An empty value, as in ttl=, restores the configured value.", valueName: "name=value"))
  var settings: [String]

  func validate() throws {
    if let wrong = settings.first(where: { !$0.contains("=") }) {
      throw ValidationError("'\(wrong)' is not a valid setting (example: ttl=3d)")
    }
  }

  mutating func run() async throws {
    try await options.chooseCache()
    // A large cache takes minutes.
    var limits = WebClient.Limits()
    limits.answerTimeout = .hours(1)
    let clients = try options.clients(limits: limits)
    let cache = try JSONValue.answer(try await clients[0].succeed(.GET, try options.path("")).body)
    let body = try overrides(of: cache)
    var shortened = EntryAmount()
    var due = EntryAmount()
    var overLimit = EntryAmount()
    var longestSeconds = 0.0
    for client in clients {
      let effect = try JSONValue.answer(try await client.succeed(.POST, try options.path("/preview"), body: body).body)
      shortened += Self.amount(effect["shortened"])
      due += Self.amount(effect["due"])
      overLimit += Self.amount(effect["over_limit"])
      longestSeconds = max(longestSeconds, effect["longest_remaining"]?.seconds ?? 0)
    }
    for setting in settings { try await tellMatches(of: setting, in: cache) }
    if overLimit.entries > 0 { tell("The new limit evicts \(Self.words(overLimit)) at once.") }
    if shortened.entries > 0 {
      let part = cache["policy"]?["share"].map { clients.count == 1 ? " in the share \($0.plainText)" : "" } ?? ""
      tell("\(Self.words(shortened))\(part) get a shorter TTL, and \(Self.words(due)) of them become due at once.")
    }
    // Scripts that set a size have never had to answer.
    if shortened.entries > 0 || overLimit.entries > 0 && Console.hasPerson { try confirm() }
    var answer = ""
    for client in clients { answer = try await client.succeed(.PUT, try options.path("?apply=now"), body: body).body }
    if options.json {
      print(answer, terminator: "")
    } else {
      print("\(try options.name()): \(settings.joined(separator: " ")) applies to all entries")
    }
    guard longestSeconds > 0 else { return }
    tell(
      "Recently used entries still stay for up to \(Figures.duration(seconds: longestSeconds)). That includes the jitter, "
        + "and the window of their last renewal, in which further hits were not stored.")
  }

  private static func sides(of setting: String) -> (name: String, value: String) {
    let name = String(setting.prefix { $0 != "=" })
    return (name, String(setting.dropFirst(name.count + 1)))
  }

  private func tellMatches(of setting: String, in cache: JSONValue) async throws {
    let (name, value) = Self.sides(of: setting)
    for warning in CachePolicy.warnings(about: name, value) { Console.warn(warning) }
    if value.isEmpty, cache["overrides"]?[name] == nil {
      Console.warn("\(setting) changes nothing: it restores the configured value, which is in force already")
    }
    guard name == "rules" else { return }
    var options = options
    let names = try await EntryNames(&options, for: nil)
    for prefix in try CachePolicy(name: options.name(), settings: [(name, value)]).rules.compactMap(\.prefix.text) {
      guard let coverage = try await names.coverage(of: prefix, isPrefix: true) else { continue }
      let line = "the rule for \(prefix) \(coverage.text)"
      if coverage.count == 0 { Console.warn(line) } else { Console.complain(line.printable) }
    }
  }

  /// The body of the PUT, which replaces all overrides. A value that the configuration has already stays the configuration's.
  private func overrides(of cache: JSONValue) throws -> [UInt8] {
    guard case .object(let members)? = cache["overrides"] else {
      throw CommandFailure("the answer is not that of a sidecar: check --api")
    }
    var overrides = Dictionary(members.map { ($0.name, $0.value.plainText) }) { $1 }
    for setting in settings {
      let (name, value) = Self.sides(of: setting)
      // The API prints `1w` as `7d`.
      let printed = DurationText.milliseconds(value).map(DurationText.text) ?? value
      // The policy shows `refs=renew` also where the keys decide.
      if overrides[name] == nil, name != "refs", cache["policy"]?[name]?.plainText == printed { continue }
      overrides[name] = value.isEmpty && CachePolicy.knownSettings.contains(name) ? nil : value
    }
    let fields = overrides.map { "\(JSONValue.text($0.key).jsonText):\(JSONValue.text($0.value).jsonText)" }
    return Array("{\(fields.joined(separator: ","))}".utf8)
  }

  private func tell(_ effect: String) {
    if options.json { Console.complain(effect) } else { print(effect) }
  }

  private func confirm() throws {
    guard yes || Console.asks("Apply it?") else {
      throw CommandFailure("nothing was changed; answer y, or give --yes to apply it without the question")
    }
  }

  private static func amount(_ value: JSONValue?) -> EntryAmount {
    EntryAmount(entries: value?["entries"]?.whole ?? 0, bytes: value?["bytes"]?.whole ?? 0)
  }

  private static func words(_ amount: EntryAmount) -> String {
    "\(Figures.count(amount.entries, "entry")) (\(Figures.bytes(amount.bytes)))"
  }
}
