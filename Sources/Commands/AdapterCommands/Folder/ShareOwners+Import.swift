import FolderCore
import Janitors
import LeaseholdEntryCommands
import LeaseholdNodeAccess
import Primitives
import SidecarCore

extension ShareOwners {
  /// The number of files in a batch that have been unused for their TTL.
  func oldCount(in batch: ImportBatch) -> Int {
    guard let policy = owners.first?.policy else { return 0 }
    return zip(batch.lines, batch.idleMilliseconds).count {
      let hasExpired = Retention.hasExpired(idleMilliseconds: $1, ttlMilliseconds: policy.ttlMilliseconds(for: $0.key))
      return hasExpired && !policy.refs.mayBeNeeded($0.key)
    }
  }

  /// The lines of a batch for each sidecar. Lines that belong to none go to the first one: it passes them on, or says
  /// which one is missing.
  func divide(_ batch: ImportBatch) -> [(client: SidecarClient, body: [UInt8])] {
    if owners.count == 1 { return [(owners[0].client, batch.body)] }
    var bodies = [[UInt8]](repeating: [], count: owners.count)
    var start = 0
    for (key, end) in batch.lines {
      bodies[place(of: key) ?? 0] += batch.body[start..<end]
      start = end
    }
    return zip(owners, bodies).filter { !$0.1.isEmpty }.map { ($0.client, $1) }
  }
}
