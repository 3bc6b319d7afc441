import ArgumentParser
import InsightCore
import NIOHTTP1
import TextFormats

struct WhyCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "why",
    abstract: "Show when an entry was registered and last used, and why it was evicted.",
    discussion: "Ends with 3 if nothing is known of the key.")

  @OptionGroup var options: CacheOptions
  @Argument var key: String

  mutating func run() async throws {
    try await options.chooseCache()
    let path = try options.path("/why/\(key.percentEncodedPath)")
    let story = try JSONValue.answer(try await options.client().succeed(.GET, path).body)
    guard case .array(let sentences)? = story["text"], let state = story["state"]?.plainText else {
      throw CommandFailure("the answer is not the story of an entry: is --api right?")
    }
    if options.json { print(story.jsonText) } else { for sentence in sentences { print(sentence.plainText) } }
    if state == EntryStory.State.unknown.rawValue { throw ExitCode(CommandFailure.Code.unknown.rawValue) }
  }
}
