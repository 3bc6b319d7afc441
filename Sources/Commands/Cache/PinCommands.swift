import ArgumentParser
import NIOHTTP1
import Primitives
import TextFormats

struct PinCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "pin", abstract: "Keep entries from expiring. Without a key: list what is pinned.")

  @OptionGroup var options: CacheOptions
  @OptionGroup var place: PinPlace
  @Argument(help: "A key, or the beginning of keys and a *, for those to come too: 'release/*'.")
  var key: String?

  mutating func run() async throws {
    try await options.chooseCache()
    let client = try options.client()
    guard let key else { return try await list(client) }
    _ = try await client.succeed(.PUT, try options.path(place.path(key)))
    options.say("pinned", key: key)
  }

  private func list(_ client: SidecarClient) async throws {
    let answer = try JSONValue.answer(try await client.succeed(.GET, try options.path("/pins")).body)
    guard case .array(let pins)? = answer["pins"] else {
      throw CommandFailure("the answer is not a list of pins: check --api")
    }
    for pin in pins { print(options.json ? pin.jsonText : Self.shown(pin)) }
  }

  private static func shown(_ pin: JSONValue) -> String {
    if let key = pin["key"] { return key.plainText }
    if let prefix = pin["prefix"] { return prefix.plainText + "*" }
    return pin.jsonText
  }
}

struct UnpinCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "unpin", abstract: "Remove a pin, so that its entries expire again.")

  @OptionGroup var options: CacheOptions
  @OptionGroup var place: PinPlace
  @Argument(help: "A key, or the beginning of keys and a *, as it was pinned.")
  var key: String

  mutating func run() async throws {
    try await options.chooseCache()
    _ = try await options.client().succeed(.DELETE, try options.path(place.path(key)))
    options.say("unpinned", key: key)
  }
}

struct PinPlace: ParsableArguments {
  @Flag(help: "A * at the end is part of the key.")
  var exact = false

  func path(_ key: String) -> String {
    exact && key.hasSuffix("*") ? "/pins?key64=\(Base64.text(of: Bytes(key)))" : "/pins/\(key.percentEncodedPath)"
  }
}
