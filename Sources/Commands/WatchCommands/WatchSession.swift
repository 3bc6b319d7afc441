import CacheSidecar
import ClusterNode
import Janitors
import LeaseholdServiceSupport
import NIOPosix

/// What the node of one watched folder shares with the command and the janitors.
struct WatchSession: NodeWatch {
  /// Smaller states gain too little.
  private static let minPackedBytes: Int64 = 4 << 20

  let console: WatchConsole
  /// The janitors of all folders share it.
  let localDisks: LocalDisks
  let jobs: RunningJobs
  let countsDowntime: Bool
  /// See `JanitorHost.wasOff`.
  let wasOff: Bool
  /// The node has no data yet.
  let isNew: Bool
  /// See `JanitorProgram.absentFolders`.
  let absentFolders: [String]
  let termination = Termination()
  var node: Node?

  func complete(_ setup: inout Sidecar.Setup) {
    setup.warnsWhenQuiet = false
    guard countsDowntime, let node else { return }
    setup.downtime = Downtime { await node.advanceLeaseClock(byMilliseconds: $0) }
  }

  func begin(_ sidecar: Sidecar) async throws { try await console.begin(sidecar) }
  func end(_ sidecar: Sidecar) async { await console.end(sidecar) }

  /// Called after the first scan.
  func endStart() {
    Allocator.returnFreedMemory()
    // The registration of a whole folder leaves the pages of the state's index half empty.
    guard isNew, let node, node.quota.usedBytes >= Self.minPackedBytes else { return }
    // The node logs a failure, and goes on with the former file.
    node.defragment(on: MultiThreadedEventLoopGroup.singleton.any()) { _ in }
  }
}
