import ArgumentParser
import CommandSupport
import InsightCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats
import Wire

package struct SetCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Change the TTL or a limit of a running cache.",
    discussion: """
      If the change shortens the TTL of existing entries or drops a pin rule, the command shows the effect, and asks \
      first. A new `size` changes only the limits that it names, and `off` removes one, as in size=free=off or \
      size=high=off. The command shows what it would evict, and asks before evictions if it runs on a terminal. \
      These settings override the flags and the config file. They persist across restarts, and apply on all machines \
      of a cluster.
      """)

  @OptionGroup var options: CacheOptions

  @Flag(name: [.short, .long], help: "Do not ask.")
  var yes = false

  @Argument(
    help: ArgumentHelp(
      "Settings such as ttl=3d. An empty value, as in ttl=, restores the configured value.", valueName: "name=value"))
  var settings: [String]

  package init() {}

  package func validate() throws {
    if let wrong = settings.first(where: { !$0.contains("=") }) {
      throw ValidationError("'\(wrong)' has no value: write NAME=VALUE without spaces, as in ttl=3d")
    }
    if let local = settings.map({ Self.sides(of: $0).name }).first(where: CacheSetup.namesOfStores.contains) {
      throw ValidationError(
        "\(local) belongs to one machine: write it below sidecar.caches.NAME in the config file, and reload")
    }
  }

  package mutating func run() async throws {
    try await options.chooseCache()
    // A large cache takes minutes.
    var limits = WebClient.Limits()
    limits.answerTimeout = .hours(1)
    let clients = try options.clients(limits: limits)
    let cache = try JSONValue.answer(try await clients[0].succeed(.GET, try options.path("")).body)
    let body = try overrides(of: cache)
    var preview = PolicyPreview()
    for client in clients {
      preview.add(try JSONValue.answer(try await client.succeed(.POST, try options.path("/preview"), body: body).body))
    }
    for setting in settings { try await tellMatches(of: setting, in: cache) }
    let onlyShare = clients.count == 1 ? cache["policy"]?["share"]?.plainText : nil
    for sentence in preview.sentences(share: onlyShare) { tell(sentence) }
    if preview.needsConsent(hasPerson: Console.hasPerson) { try confirm() }
    var answer = ""
    for client in clients { answer = try await client.succeed(.PUT, try options.path("?apply=now"), body: body).body }
    if options.json {
      print(answer, terminator: "")
    } else {
      print("\(try options.name()): \(settings.joined(separator: " ")) applies to all entries")
    }
    if sizeChanges.contains(where: \.needsDisk) { await warnOfUnmeasuredDisk(at: clients) }
    let longestSeconds = preview.longestSeconds
    guard longestSeconds > 0 else { return }
    tell(
      "Recently used entries still stay for up to \(Figures.duration(seconds: longestSeconds)). That includes the jitter, "
        + "and the window of their last renewal, in which further hits were not stored.")
  }

  private static func sides(of setting: String) -> (name: String, value: String) {
    let name = String(setting.prefix { $0 != "=" })
    return (name, String(setting.dropFirst(name.count + 1)))
  }

  private var sizeChanges: [SizeChange] {
    settings.map(Self.sides).filter { $0.name == "size" }.map { SizeChange($0.value) }
  }

  /// The limit is stored already, so a failure of this check is only a warning too.
  private func warnOfUnmeasuredDisk(at clients: [SidecarClient]) async {
    do {
      let name: String = try options.name()
      for client in clients {
        let checkup: Checkup = try Checkup(try JSONValue.answer(try await client.succeed(.GET, "/v1/doctor").body))
        if let warning = checkup.caches.first(where: { $0.name == name })?.warningOfUnmeasuredDisk {
          return Console.warn(warning)
        }
      }
    } catch {
      Console.warn("cannot check whether anything measures the cache's disk: \(error); run `leasehold doctor`")
    }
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
    var size: String = try presentSize(of: cache)
    for setting in settings {
      let (name, value) = Self.sides(of: setting)
      if name == "size", !value.isEmpty {
        size = SizeChange(value).applied(to: size)
        overrides[name] = size
        continue
      }
      // The API prints `1w` as `7d`.
      let printed = DurationText.milliseconds(value).map(DurationText.text) ?? value
      // The policy shows `refs=renew` also where the keys decide.
      if overrides[name] == nil, name != "refs", cache["policy"]?[name]?.plainText == printed { continue }
      overrides[name] = value.isEmpty && CachePolicy.knownSettings.contains(name) ? nil : value
    }
    let fields = overrides.map { "\(JSONValue.text($0.key).jsonText):\(JSONValue.text($0.value).jsonText)" }
    return Array("{\(fields.joined(separator: ","))}".utf8)
  }

  private func presentSize(of cache: JSONValue) throws -> String {
    guard case .object(let members)? = cache["policy"]?["size"] else { return "" }
    let size: String = members.map { "\($0.name)=\($0.value.plainText)" }.joined(separator: ";")
    return SizeChange.text(of: try CachePolicy(name: options.name(), settings: [("size", size)]))
  }

  private func tell(_ effect: String) {
    if options.json { Console.complain(effect) } else { print(effect) }
  }

  private func confirm() throws {
    guard yes || Console.asks("Apply it?") else {
      throw CommandFailure("nothing was changed; answer y, or give --yes to apply it without the question")
    }
  }
}
