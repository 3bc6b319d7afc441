import ArgumentParser
import InsightCore
import NIOHTTP1
import Primitives
import TextFormats

struct WhyCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "why",
    abstract: "Show when an entry was registered and last used, and why it was evicted.",
    discussion: "The exit code is 3 if nothing is known about the key.")

  @OptionGroup var options: CacheOptions
  @Argument(help: "A key, a path, or the URL or digest from a build log. A folder stands for all entries in it.")
  var key: String

  private static let maxEntries = 10

  mutating func run() async throws {
    if KeyGuess(key) != nil, try await showsGuessedEntries() { return }
    let names = try await EntryNames(&options, for: key)
    let keys = try await names.keys(key, explains: true)
    for key in keys.prefix(Self.maxEntries) {
      let story = try JSONValue.answer(try await names.succeed(.GET, "why", key).body)
      guard case .array(let sentences)? = story["text"], let state = story["state"]?.plainText else {
        throw CommandFailure("the answer is not the story of an entry: is --api right?")
      }
      if keys.count > 1, !options.json { Console.say("\(key):") }
      if options.json { print(story.jsonText) } else { for sentence in sentences { print(sentence.plainText) } }
      if state == EntryStory.State.unknown.rawValue { throw ExitCode(CommandFailure.Code.unknown.rawValue) }
    }
    if keys.count > Self.maxEntries {
      Console.complain("… and \(keys.count - Self.maxEntries) more entries; name one of them")
    }
  }

  /// Looks in all caches unless one is named. Returns false if none has such an entry, or one has the argument as a key.
  private func showsGuessedEntries() async throws -> Bool {
    var stories: [JSONValue] = []
    for cache in options.hasName ? [try options.name()] : try await CacheChoice(options).names {
      var own = options
      own.cache = cache
      let name = Base64.text(of: Bytes(key)).percentEncodedPath
      let answer = try await own.client().send(.GET, own.path("/why/?guess=true&key64=\(name)"))
      // The usual way names the error.
      guard answer.status == 200 else { continue }
      let story = try JSONValue.answer(answer.body)
      guard story["state"]?.plainText != EntryStory.State.unknown.rawValue else { continue }
      if story["key"]?.plainText == key { return false }
      stories.append(story)
    }
    for story in stories { show(guessed: story) }
    return !stories.isEmpty
  }

  private func show(guessed story: JSONValue) {
    guard !options.json, case .array(let sentences)? = story["text"] else { return print(story.jsonText) }
    print("\(story["key"]?.plainText.printable ?? "") in the cache \(story["cache"]?.plainText ?? ""):")
    for sentence in sentences { print(sentence.plainText) }
  }
}
