import Keyspace
import LogStorage
import NodeCore
import Raft
import StateMachine

/// etcd's `--force-new-cluster`: the way out when a quorum is lost permanently. Every entry in this member's log
/// becomes part of its state, committed or not, because no other member is left to contradict it. The member becomes
/// the only one.
///
/// A crash before the state is stored changes nothing; after that the member is alone.
enum ForcedNewCluster {
  static func make(
    of machine: inout StateMachine, _ entries: [Entry], memberID: UInt64, store: any StateStore
  ) throws(StorageError) {
    for entry in entries { apply(entry, to: &machine) }
    machine.becomeSoleMember(memberID, membershipBytes: Membership(voters: [memberID]).encodedBytes)
    let commit = try store.commit(machine.cut())
    _ = machine.rebase(onto: commit.archive, below: commit.belowOrdinal, archivedBytes: commit.archivedBytes)
  }

  private static func apply(_ entry: Entry, to machine: inout StateMachine) {
    var results: [CommandResult] = []
    var events: [KeyspaceEvent] = []
    if case .membership(let membership, _) = entry.payload { machine.applyMembership(membership.encodedBytes) }
    guard let batch = MemberCore.batch(of: entry) else { return machine.skip(index: entry.index, term: entry.term) }
    machine.apply(batch, index: entry.index, term: entry.term, results: &results, events: &events)
  }
}
