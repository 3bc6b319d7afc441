import ArgumentParser
import CommandSupport
import EtcdClient
import FoundationEssentials
import Glibc
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import NIOCore
import NIOPosix
import Primitives
import Wire

/// `leasehold sidecar`. Its settings are read in the same way as those of `leasehold node`.
package struct SidecarCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "sidecar", abstract: "Attach this machine to a cluster, or to an etcd.",
    discussion:
      """
      Connects to the cluster with etcdctl's flags and ETCDCTL_* variables; `leasehold sidecar --help` lists all \
      settings.
      """
  )

  @Argument(parsing: .captureForPassthrough) var arguments: [String] = []

  package init() {}

  package func run() async throws {
    try await ServiceProcess<SidecarSettings>.run("sidecar", arguments) { process in
      try await SidecarProgram(process: process).run()
    }
  }
}

/// A sidecar without a node. It attaches to a cluster whose members have a sidecar, and otherwise keeps the entries itself.
struct SidecarProgram {
  let process: ServiceProcess<SidecarSettings>

  /// A sidecar that has started.
  private struct Started: Sendable {
    var reloading: Task<Void, Never>
    /// Throws what has ended the sidecar, if that was not a signal.
    var stop: @Sendable () async throws -> Void
  }

  private var settings: SidecarSettings { process.configuration.settings }
  private var logger: Logger { process.log.logger }

  func run() async throws {
    guard let host = try SidecarHost.checked(process.configuration, settings.tls, logger: logger) else {
      preconditionFailure("this command always has a sidecar")
    }
    let client = try EtcdClient(
      settings.cluster.clientConfiguration, eventLoopGroup: MultiThreadedEventLoopGroup.singleton, logger: logger)
    do { try makeFolder() } catch {
      await client.close()
      throw error
    }
    logger.info("Leasehold \(Version.own) is starting")
    let reloads = await ReloadRequests.listen()
    let termination = await Termination.listen()
    process.reporter.watch(VitalPart.common(.singleton))
    let reserve = StartReserve(dataDirectory: settings.dataDirectory)
    reserve.freeIfNeeded()
    let reserving = reserve.keep()
    // Waits for the cluster, which may take some time.
    let start = {
      if let started = try await attach(host, reloads) { return started }
      return try await startOnStore(host, client, reloads, termination)
    }
    var result = await termination.signalled(starting: start, logger, process.reporter)
    if case .success(let started) = result {
      started.reloading.cancel()
      await started.reloading.value
      do { try await started.stop() } catch { result = .failure(error) }
    }
    await client.close()
    reserving.cancel()
    await reserving.value
    if case .failure(let error) = result, !(error is CancellationError) { throw error }
  }

  /// Nil if there is nothing to attach to.
  private func attach(_ host: SidecarHost, _ reloads: ReloadRequests) async throws -> Started? {
    let program = try AttachedProgram(process, host)
    do {
      if try await program.start() {
        let reloading = process.reload(on: reloads) { if let plan = $0.plan { try program.take(plan) } }
        return Started(reloading: reloading) { await program.stop() }
      }
    } catch {
      await program.stop()
      throw error
    }
    await program.stop()
    return nil
  }

  private func startOnStore(
    _ host: SidecarHost, _ client: EtcdClient, _ reloads: ReloadRequests, _ termination: Termination
  ) async throws -> Started {
    let sidecar = SidecarOnEtcd(process, host, client)
    try await sidecar.start()
    let following = Task(executorPreference: BlockingThreads.shared) {
      defer { termination.request() }
      try await sidecar.followStore()
    }
    let reloading = process.reload(on: reloads) { if let plan = $0.plan { try await sidecar.take(plan) } }
    return Started(reloading: reloading) {
      following.cancel()
      let result = await following.result
      await sidecar.stop()
      try result.get()
    }
  }

  private func makeFolder() throws {
    if let reason = WholeFile.makeFolder(settings.dataDirectory) {
      throw SettingsError("--data-dir \(settings.dataDirectory) cannot be made: \(reason)")
    }
  }
}
