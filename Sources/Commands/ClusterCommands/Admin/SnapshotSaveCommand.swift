import ArgumentParser
import ClusterNode
import CommandSupport
import EtcdClient
import LeaseholdNodeAccess
import LogStorage
import NodeChoice
import Synchronization

/// `leasehold snapshot save`. The file gets its name only when it is complete, checked and durable, so a failure never
/// harms an earlier backup.
package struct SnapshotSaveCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "save", abstract: "Write the data of a running member to a snapshot file, and check that file.",
    discussion:
      """
      If several endpoints are given, the snapshot comes from one that accepts the connection. This also works when \
      the cluster has no quorum. Without endpoints, the command finds the node in the working directory, with its \
      certificates, or the package's service.
      """
  )

  @Argument(help: "The snapshot file to write, or - for standard output. An existing file is replaced.")
  var file: String
  @OptionGroup var cluster: ClusterOptions

  package init() {}

  package func run() async throws {
    let search = NodeSearch.settled(cluster.completing(NodeQuestion(.backup)))
    try await search.refuseRivalStore(cluster)
    search.announce()
    let store = try cluster.reaching(search.node)
    do {
      if SnapshotStream.isOutput(file) { try await stream(from: store) } else { try await save(from: store) }
    } catch let failure as CommandFailure where failure.code == .unavailable {
      let lacksTLS = search.node.place == .storePort && search.facts.storePort == .secure && !store.hasTLS
      let isPortClosed: Bool = search.node.place == .storePort && search.facts.storePort == .closed
      let absence: String? = search.absence ?? (isPortClosed ? ClusterOptions.socketAdvice : nil)
      let advice = lacksTLS ? "that port has TLS: give --cacert, --cert and --key" : absence
      throw advice.map { CommandFailure("\(failure); \($0)", code: .unavailable) } ?? failure
    }
  }

  private func save(from store: ClusterOptions) async throws {
    let client = try store.client()
    let (disk, part) = (POSIXDisk(), file + ".part")
    let output = try disk.open(part, create: true)
    defer { output.close() }
    do {
      let written = Atomic<Int>(0)
      try await client.downloadSnapshot { piece in
        try output.write(piece, at: written.add(piece.count, ordering: .relaxed).oldValue)
      }
      await client.close()
      try output.sync()
      let summary = try SnapshotSummary(of: SnapshotFile(path: part))
      try disk.rename(part, to: file)
      try disk.syncDirectory(Paths.parent(of: file))
      print(
        "saved \(summary.keyCount) keys and \(summary.leaseCount) leases at revision \(summary.revision) to \(file)")
    } catch {
      await client.close()
      if Paths.exists(part) { try disk.remove(part) }
      throw (error as? EtcdError).map { CommandFailure($0) } ?? error
    }
  }

  private func stream(from store: ClusterOptions) async throws {
    let output = try SnapshotStream()
    let client = try store.client()
    do {
      try await client.downloadSnapshot { try output.write($0) }
      await client.close()
    } catch {
      await client.close()
      throw (error as? EtcdError).map { CommandFailure($0) } ?? error
    }
    try output.finish()
  }
}
