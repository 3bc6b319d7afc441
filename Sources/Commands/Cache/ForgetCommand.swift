import ArgumentParser
import NIOHTTP1

struct ForgetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "forget", abstract: "Remove a subscriber, so that evictions no longer wait for it.",
    discussion: """
      The files of the evictions that it has not acknowledged stay, unless another subscriber deletes them. \
      `leasehold ls --subscribers` lists the names.
      """)

  @OptionGroup var connection: APIOptions
  @Option(help: "If you watch several folders: the name of one.")
  var cache: String?
  @Argument(help: "The subscriber's name.")
  var name: String

  func run() async throws {
    _ = try await connection.client(for: cache).succeed(.DELETE, "/v1/subscribers/\(name.percentEncodedPath)")
    print("forgotten")
  }
}
