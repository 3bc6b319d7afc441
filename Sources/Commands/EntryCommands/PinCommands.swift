import ArgumentParser
import CommandSupport
import InsightCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import TextFormats

package struct PinCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "pin", abstract: "Keep entries from expiring, or list the pins.",
    discussion: """
      A pin also cancels an eviction for age or size that no subscriber has carried out. The exit code is 4 if an \
      entry is being deleted all the same.
      """)

  @OptionGroup var options: CacheOptions
  @OptionGroup var place: PinPlace
  @Argument(
    help:
      "A key, a file, a folder, or a key prefix that ends in / or *, such as 'release/*'. A prefix also pins future entries."
  )
  var key: String?
  @Argument(help: "Further ones.")
  var more: [String] = []

  package init() {}

  package mutating func run() async throws {
    let names = try await EntryNames(&options, for: key)
    guard let key else { return try await list(names.client) }
    var isTooLate = false
    for argument in [key] + more {
      let (text, isPrefix) = try place.pin(argument, names)
      _ = try await names.client.succeed(.PUT, options.path(place.path(text, isPrefix: isPrefix)))
      options.say("pinned", key: text + (isPrefix ? "*" : ""))
      if try await warnOfLosses(text, isPrefix: isPrefix, names) { isTooLate = true }
      try await tellCoverage(text, isPrefix: isPrefix, names)
    }
    if isTooLate { throw ExitCode(CommandFailure.Code.evicting.rawValue) }
  }

  /// Says so if the pin has come too late for a blob. Returns whether an eviction is still under way. A token may permit
  /// pins only, and then nothing is known.
  private func warnOfLosses(_ text: String, isPrefix: Bool, _ names: EntryNames) async throws -> Bool {
    let advice = "the pin holds for the next upload" + (names.hasFolder ? ", and `leasehold undo` lists the trash" : "")
    guard isPrefix else {
      let key = Bytes(Invocation.typedBytes(of: text))
      let answer = try await names.client.send(.GET, options.path(EntryNames.path(of: key, in: "why")))
      let state = answer.status == 200 ? try JSONValue.answer(answer.body)["state"]?.plainText : nil
      let isEvicting = state == EntryStory.State.evicting.rawValue
      guard isEvicting || state == EntryStory.State.gone.rawValue else { return false }
      Console.complain(
        "Warning: \(text.printable) \(isEvicting ? "is being deleted" : "was deleted") already; \(advice)")
      return isEvicting
    }
    let query = "/entries?state=evicting&limit=1&prefix=\(text.percentEncodedPath)"
    let answer = try await names.client.send(.GET, options.path(query))
    guard answer.status == 200, case .array(let entries)? = try JSONValue.answer(answer.body)["entries"],
      let example = entries.first?["key"]?.plainText
    else { return false }
    Console.complain("Warning: some entries, such as \(example.printable), are being deleted already; \(advice)")
    return true
  }

  private func tellCoverage(_ text: String, isPrefix: Bool, _ names: EntryNames) async throws {
    guard let coverage = try await names.coverage(of: text, isPrefix: isPrefix) else { return }
    let line = "\(text)\(isPrefix ? "*" : "") \(coverage.text)"
    if coverage.count == 0 {
      let advice = try await names.advice(forUnmatched: text, isPrefix: isPrefix)
      Console.warn("\(line), so it protects nothing yet; \(advice)")
    } else if !options.json {
      Console.complain(line.printable)
    }
  }

  private func list(_ client: SidecarClient) async throws {
    let pins = try await options.pins(client)
    for pin in pins { print(options.json ? pin.jsonText : Self.shown(pin)) }
    // The API stores such a pin as a key, and so did this command up to release 0.8.
    let prefixes = Set(pins.compactMap { $0["prefix"]?.plainText })
    for key in pins.compactMap({ $0["key"]?.plainText }) where key.hasSuffix("/") && !prefixes.contains(key) {
      Console.warn("the pin \(key) covers only this one key; pin it again to keep all that begin with it")
    }
  }

  private static func shown(_ pin: JSONValue) -> String {
    if let key = pin["key"] { return key.plainText }
    if let prefix = pin["prefix"] { return prefix.plainText + "*" }
    return pin.jsonText
  }
}

package struct UnpinCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "unpin", abstract: "Remove a pin, so that its entries expire again.")

  @OptionGroup var options: CacheOptions
  @OptionGroup var place: PinPlace
  @Argument(help: "A key, or a key prefix followed by *, written as it was pinned.")
  var key: String

  package init() {}

  package mutating func run() async throws {
    let names = try await EntryNames(&options, for: key)
    // A pin may have been stored as it was typed, through the API or by an earlier release.
    let typed = place.exact ? place.path(key, isPrefix: false) : "/pins/\(key.percentEncodedPath)"
    var isPrefix = !place.exact && key.hasSuffix("*")
    var text = isPrefix ? String(key.dropLast()) : key
    if try await names.client.send(.DELETE, options.path(typed)).status != 204 {
      (text, isPrefix) = try place.pin(key, names)
      let answer = try await names.client.send(.DELETE, options.path(place.path(text, isPrefix: isPrefix)))
      if answer.status == 404, names.mayRead {
        throw CommandFailure(
          "the cache \(try options.name()) has no such pin as \(key); `leasehold pin` lists them", code: .unknown)
      }
      _ = try SidecarClient.checked(answer)
    }
    options.say("unpinned", key: key)
    guard let coverage = try await names.coverage(of: text, isPrefix: isPrefix || key.hasSuffix("/")) else { return }
    if coverage.pinnedCount > 0 {
      let count = Figures.count(coverage.pinnedCount, "entry")
      Console.warn("another pin or a rule still keeps \(count) of \(key); `leasehold pin` lists the pins")
    } else if coverage.count > 0, !options.json {
      Console.complain("\(key.printable) \(coverage.text), which can expire again")
    }
  }
}

struct PinPlace: ParsableArguments {
  @Flag(help: "Treat a trailing * or / as part of the key, not as a wildcard.")
  var exact = false

  func pin(_ argument: String, _ names: EntryNames) throws -> (text: String, isPrefix: Bool) {
    switch try exact ? names.target(argument) : names.wideTarget(argument) {
    case .key(let key), .part(let key): (key, false)
    case .prefix(let prefix): (prefix, true)
    }
  }

  func path(_ text: String, isPrefix: Bool) -> String {
    let bytes = Bytes(Invocation.typedBytes(of: text))
    if bytes.text == nil || !isPrefix && text.hasSuffix("*") {
      return "/pins?\(isPrefix ? "prefix64" : "key64")=\(Base64.text(of: bytes).percentEncodedPath)"
    }
    return "/pins/" + (isPrefix ? text + "*" : text).percentEncodedPath
  }
}
