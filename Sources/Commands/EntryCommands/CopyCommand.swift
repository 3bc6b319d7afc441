import ArgumentParser
import CommandSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats

package struct CopyCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "copy",
    abstract: "Copy a cache's entries to the nodes of new shares.",
    discussion: """
      Pins, and settings that were changed through the API, are copied first. Then each live entry is copied, with \
      its idle time, to the sidecar that is responsible for its key. Entries that the destination already knows \
      are not changed, and neither is the source, so you can safely run the command again.
      """)

  @OptionGroup var options: CacheOptions
  @Option(
    help: ArgumentHelp(
      "The HTTP API of a destination sidecar, in the same form as --api (repeatable).", valueName: "api"))
  var to: [String]

  private static let entriesPerPage = 1_000
  /// What is copied concerns only the sidecar that receives it.
  private static let headers = [(name: "leasehold-share", value: "only")]

  package init() {}

  package mutating func run() async throws {
    try await options.chooseCache()
    let source = try options.client()
    let target = try await ShareOwners(to.map { text in try options.connection.client(at: text) }, of: options)
    let cache = try JSONValue.answer(try await source.succeed(.GET, try options.path("")).body)
    try await copySettings(cache["overrides"], to: target)
    let pins = try await copyPins(from: source, to: target)
    let (copied, known, elsewhere) = try await copyEntries(from: source, to: target)
    if options.json {
      print("{\"copied\":\(copied),\"known\":\(known),\"elsewhere\":\(elsewhere),\"pins\":\(pins)}")
    } else {
      print(
        "\(Figures.count(Int64(copied), "entry")) copied, \(Figures.count(Int64(known))) known already, "
          + "\(Figures.count(Int64(elsewhere))) of other shares left out, \(pins) pins")
    }
    if copied + known == 0 {
      Console.warn("the source has no live entry that belongs to a destination: check --api, --cache and --to")
    }
  }

  private func put(_ path: String, _ body: String, to owner: ShareOwners.Owner) async throws {
    _ = try await owner.client.persist(.PUT, path, body: Array(body.utf8), headers: Self.headers) { false }
  }

  private func copySettings(_ overrides: JSONValue?, to target: ShareOwners) async throws {
    guard case .object(let members)? = overrides else { return }
    // A divided cache has no references.
    let settings = members.filter { $0.name != "refs" }
    if settings.isEmpty { return }
    for owner in target.owners { try await put(try options.path(""), JSONValue.object(settings).jsonText, to: owner) }
  }

  private func copyPins(from source: SidecarClient, to target: ShareOwners) async throws -> Int {
    let pins = try await options.pins(source)
    for pin in pins {
      if let key = pin.bytes("key") {
        guard let place = target.place(of: key) else { continue }
        try await put(try options.path("/pins/?key64=\(Base64.text(of: key))"), "", to: target.owners[place])
      } else if let prefix = pin.bytes("prefix") {
        for owner in target.owners {
          try await put(try options.path("/pins/?prefix64=\(Base64.text(of: prefix))"), "", to: owner)
        }
      }
    }
    return pins.count
  }

  // MARK: Entries

  private func copyEntries(
    from source: SidecarClient, to target: ShareOwners
  ) async throws -> (copied: Int, known: Int, elsewhere: Int) {
    var (copied, known, elsewhere) = (0, 0, 0)
    var after = ""
    while true {
      let path = try options.path("/entries?state=live&limit=\(Self.entriesPerPage)")
      let page = try JSONValue.answer(try await source.succeed(.GET, path + after).body)
      guard case .array(let entries)? = page["entries"] else {
        throw CommandFailure("the answer is not a page of entries: check --api")
      }
      var bodies = [String](repeating: "", count: target.owners.count)
      for entry in entries {
        guard let key = entry.bytes("key"), let place = target.place(of: key) else {
          elsewhere += 1
          continue
        }
        if let line = Self.registration(of: entry, key, under: target.owners[place].policy) { bodies[place] += line }
      }
      for (owner, body) in zip(target.owners, bodies) where !body.isEmpty {
        let answer: ImportAnswer = try await owner.client.persist(
          .POST, try options.path("/entries"), body: Array(body.utf8), headers: Self.headers
        ) { false }.decoded()
        copied += answer.registered
        known += answer.known
      }
      switch (page["next"], page["next64"]) {
      case (.text(let next)?, _): after = "&after=\(next.percentEncodedPath)"
      case (nil, .text(let next)?): after = "&after64=\(next.percentEncodedPath)"
      default: return (copied, known, elsewhere)
      }
    }
  }

  /// The line that registers a copy; nil for an entry whose time is over. An entry counts as used now if the other
  /// sidecar may have heard of a use since, without knowing the whole entry: if it has a TTL or labels of its own, or if
  /// hits do not register entries.
  private static func registration(of entry: JSONValue, _ key: Bytes, under policy: CachePolicy) -> String? {
    var members = [JSONMember("key64", .text(Base64.text(of: key)))]
    if let size = entry["size"]?.whole, size > 0 { members.append(JSONMember("size", .integer(size))) }
    var isPlain = policy.registration == .onHit
    if case .text(let text)? = entry["ttl"], let ttl = DurationText.milliseconds(text),
      ttl != policy.terms(for: key).ttlMilliseconds
    {
      members.append(JSONMember("ttl", .text(text)))
      isPlain = false
    }
    if case .object(let labels)? = entry["labels"], !labels.isEmpty {
      members.append(JSONMember("labels", .object(labels)))
      isPlain = false
    }
    if isPlain {
      // The other node knows nothing of the gaps here, so it gets the time that has counted.
      guard let idle = entry["age"] ?? entry["idle"] else { return nil }
      members.append(JSONMember("idle", idle))
    }
    return JSONValue.object(members).jsonText + "\n"
  }
}
