import ArgumentParser
import LeaseholdServiceSupport
import LeaseholdSettings
import Primitives

/// `leasehold node`. The settings follow etcd's syntax and precedence (Go's flags, environment, config file). The
/// argument parser cannot express these, so `Settings` reads them.
package struct NodeCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "node", abstract: "Run a node, which stores the leases of your caches.",
    discussion: """
      The node runs the sidecar if it has a cache or --sidecar-api. It takes etcd's flags, ETCD_* variables and config \
      keys; `leasehold node --help` lists them.
      """)

  @Argument(parsing: .captureForPassthrough) var arguments: [String] = []

  package init() {}

  package func run() async throws {
    Allocator.keepFreedMemory()
    try await ServiceProcess<NodeSettings>.run("node", arguments) { process in
      process.log.logger.debug("memory", metadata: ["allocator": "\(Allocator.description)"])
      try await NodeProgram(process: process).run()
    }
  }
}
