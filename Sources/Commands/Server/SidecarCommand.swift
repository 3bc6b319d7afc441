import ArgumentParser
import CacheSidecar
import EtcdClient
import EtcdStore
import FoundationEssentials
import Glibc
import HostSupport
import Logging
import NIOCore
import NIOPosix
import Primitives
import Settings
import Wire

/// `leasehold sidecar`. Its settings are read in the same way as those of `leasehold node`.
struct SidecarCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sidecar", abstract: "Run the sidecar alone, on an existing etcd (or Leasehold) cluster.",
    discussion: "Reaches the cluster by etcdctl's flags and ETCDCTL_* variables; `leasehold sidecar --help` lists all.")

  @Argument(parsing: .captureForPassthrough) var arguments: [String] = []

  func run() async throws {
    try await ServiceProcess<SidecarSettings>.run("sidecar", arguments) { process in
      try await SidecarProgram(process: process).run()
    }
  }
}

/// A sidecar on an external cluster: the client, the store that uses it, and the parts that `SidecarHost` starts.
struct SidecarProgram {
  let process: ServiceProcess<SidecarSettings>

  private var settings: SidecarSettings { process.configuration.settings }
  private var logger: Logger { process.log.logger }

  func run() async throws {
    let reporter = process.reporter
    guard let host = try SidecarHost.checked(process.configuration, settings.tls, logger: logger) else {
      preconditionFailure("there is a cache")
    }
    let client = try EtcdClient(
      settings.cluster.clientConfiguration, eventLoopGroup: MultiThreadedEventLoopGroup.singleton, logger: logger)
    let store = ClusterStore(
      backend: EtcdClientBackend(client), layout: host.layout,
      shortestWindowMilliseconds: host.plan.policies.map(\.shortestWindowMilliseconds).min() ?? 0, logger: logger)
    let reloads = await ReloadRequests.listen()
    let termination = await Termination.listen()
    reporter.watch(VitalPart.common(.singleton))
    let status = SidecarStatus(store, host.layout, reporter)
    // Waits for the cluster, which may take some time.
    let start = {
      try makeFolder()
      let running = try await host.start(
        on: store, name: settings.name, dataDirectory: settings.dataDirectory,
        certificates: CertificateFiles(settings), logger: logger, reporter: reporter)
      logger.info("ready", metadata: ["sidecar": "\(settings.name)"])
      status.report(host.plan)
      let reloading = process.reload(on: reloads) { configuration in
        guard let plan = configuration.plan else { return }
        try await running.take(plan, logger: logger)
        status.report(plan)
      }
      return (running, reloading)
    }
    let result = await termination.signalled(starting: start, logger, reporter)
    if case .success(let (running, reloading)) = result {
      reloading.cancel()
      await reloading.value
      await running.stop()
    }
    await client.close()
    if case .failure(let error) = result, !(error is CancellationError) { throw error }
  }

  private func makeFolder() throws {
    if let reason = WholeFile.makeFolder(settings.dataDirectory) {
      throw SettingsError("--data-dir \(settings.dataDirectory) cannot be made: \(reason)")
    }
  }
}
