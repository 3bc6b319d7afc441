import ArgumentParser
import InsightCore
import NIOHTTP1
import TextFormats

struct WhyCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "why",
    abstract: "Show when an entry was registered and last used, and why it was evicted.",
    discussion: "The exit code is 3 if nothing is known about the key.")

  @OptionGroup var options: CacheOptions
  @Argument(help: "A key or a path. A folder stands for all entries in it.")
  var key: String

  private static let maxEntries = 10

  mutating func run() async throws {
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
}
