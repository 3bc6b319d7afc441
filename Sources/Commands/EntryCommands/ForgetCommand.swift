import ArgumentParser
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1

package struct ForgetCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "forget", abstract: "Remove a subscriber, so that nothing waits for it.",
    discussion: """
      If the subscriber has not acknowledged an eviction, that entry's file is not deleted, unless another \
      subscriber deletes it. `leasehold ls --subscribers` lists the subscribers' names.
      """)

  @OptionGroup var connection: APIOptions
  @Option(help: "A cache of the subscriber's node, if you have several nodes or watches.")
  var cache: String?
  @Argument(help: "The subscriber's name.")
  var name: String

  package init() {}

  package func run() async throws {
    _ = try await connection.connect(for: cache).succeed(.DELETE, "/v1/subscribers/\(name.percentEncodedPath)")
    print("forgotten")
  }
}
