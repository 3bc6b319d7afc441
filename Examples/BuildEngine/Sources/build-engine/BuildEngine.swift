import ArgumentParser
import EtcdClient
import LeaseholdClient
import Logging
import NIOPosix

/// A build engine in miniature: schedulers of whom one leads, masters that do the work, tasks in Redis.
@main struct BuildEngine: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "build-engine", abstract: "Schedulers and masters of a small build engine on Leasehold.",
    subcommands: [SchedulerCommand.self, MasterCommand.self])

  /// The list of tasks in Redis, the election and the service have their names from it.
  static let name = "engine"
  static let election = "/engine/scheduler"
  static let service = "master"
}

/// What schedulers and masters share.
struct CommonOptions: ParsableArguments {
  @Option(help: "What this process calls itself.") var name: String
  @Option(help: "The cluster's client URLs, with commas.") var endpoints: String
  @Option(help: "CA bundle of the cluster (PEM).") var cacert: String?
  @Option(help: "Certificate to show (PEM).") var cert: String?
  @Option(help: "Its key (PEM).") var key: String?
  @Option(help: "The socket of the sidecar's API.") var api: String
  @Option(help: "Redis, as HOST:PORT.") var redis: String
  @Option(help: "The file that all processes tell in what they do.") var timeline: String

  func client(_ logger: Logger) throws -> EtcdClient {
    var configuration = try EtcdClientConfiguration(endpoints: endpoints.split(separator: ",").map(String.init))
    configuration.tls = EtcdClientConfiguration.TLS(authoritiesFile: cacert, certificateFile: cert, keyFile: key)
    return try EtcdClient(configuration, eventLoopGroup: MultiThreadedEventLoopGroup.singleton, logger: logger)
  }

  var pipelines: PipelineClient { PipelineClient(at: .socket(api), logger: logger) }

  var logger: Logger {
    var logger = Logger(label: name)
    logger.logLevel = .info
    return logger
  }
}
