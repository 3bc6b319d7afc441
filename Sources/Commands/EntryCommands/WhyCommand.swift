import ArgumentParser
import CommandSupport
import InsightCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import TextFormats

package struct WhyCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "why",
    abstract: "Show an entry's history, and why it was evicted.",
    discussion: """
      For a prefix that ends in / or *, such as 'release/*', the command lists the evictions, newest first. The exit \
      code is 3 if nothing is known about the key.
      """)

  @OptionGroup var options: CacheOptions
  @OptionGroup var list: GoneList
  @Argument(
    help: "A key, a prefix, a path, or the URL or digest from a build log. A folder stands for all entries in it.")
  var key: String

  private static let maxEntries = 10

  package init() {}

  package mutating func run() async throws {
    if KeyGuess(key) != nil, try await showsGuessedEntries() { return }
    let names = try await EntryNames(&options, for: key)
    guard case .prefix(let prefix) = try names.wideTarget(key) else { return try await showStories(names) }
    guard key.hasSuffix("*") || key.hasSuffix("/") else {
      Console.complain("To list the evictions in this folder, write '\(key.printable)/*'.")
      return try await showStories(names)
    }
    if list.before == nil, try await hasStories(names) {
      try await showStories(names)
      if !options.json { _ = try await list.show(prefix, names) }
    } else if try await !list.show(prefix, names) {
      try await showStories(names)
    }
  }

  /// Whether the argument is a folder with entries, or is itself the key of an entry.
  private func hasStories(_ names: EntryNames) async throws -> Bool {
    if case .prefix("") = try names.target(key) { return try await !names.entries(withPrefix: "", limit: 1).isEmpty }
    guard let first = try await names.keys(key, explains: true).first else { return false }
    let answer = try await names.client.send(.GET, options.path(EntryNames.path(of: first, in: "why")))
    guard answer.status == 200 else { return false }
    return try JSONValue.answer(answer.body)["state"]?.plainText != EntryStory.State.unknown.rawValue
  }

  private func showStories(_ names: EntryNames) async throws {
    let keys = try await names.keys(key, explains: true)
    for key in keys.prefix(Self.maxEntries) {
      let story = try JSONValue.answer(try await names.succeed(.GET, "why", key).body)
      guard case .array(let sentences)? = story["text"], let state = story["state"]?.plainText else {
        throw CommandFailure("the answer is not the story of an entry: is --api right?")
      }
      if keys.count > 1, !options.json { Console.say("\(key):") }
      if options.json { print(story.jsonText) } else { for sentence in sentences { Console.say(sentence.plainText) } }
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
      guard let story = try await own.story(guessedFrom: key) else { continue }
      if story["key"]?.plainText == key { return false }
      stories.append(story)
    }
    for story in stories { show(guessed: story) }
    return !stories.isEmpty
  }

  private func show(guessed story: JSONValue) {
    guard !options.json, case .array(let sentences)? = story["text"] else { return print(story.jsonText) }
    print("\(story["key"]?.plainText.printable ?? "") in the cache \(story["cache"]?.plainText ?? ""):")
    for sentence in sentences { Console.say(sentence.plainText) }
  }
}
