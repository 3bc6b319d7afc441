import Primitives
import Raft
import StateMachine

// The content of a description frame:
//
//   cluster, as in a state · optionally: witness u64 · term varint · leads u8 · last entry ·
//   applied index varint · acknowledged entry · durable index varint
//   entry    index varint · term varint
//
// The optional part follows only if the hello names its sender.

/// What a member, the witness, tells another one that starts and asks whether it has lost data.
package struct Testimony: Hashable, Sendable {
  package struct Log: Hashable, Sendable {
    package var witness: NodeID
    package var term: Term
    package var leads: Bool
    package var last: EntryID
    package var appliedIndex: LogIndex
    /// The newest committed entry that the asking member has acknowledged to the witness; index 0 if there is none.
    package var acknowledged: EntryID
    /// The last entry that the witness's disk has.
    package var durableIndex: LogIndex

    package init(
      witness: NodeID, term: Term, leads: Bool, last: EntryID, appliedIndex: LogIndex, acknowledged: EntryID,
      durableIndex: LogIndex
    ) {
      self.witness = witness
      self.term = term
      self.leads = leads
      self.last = last
      self.appliedIndex = appliedIndex
      self.acknowledged = acknowledged
      self.durableIndex = durableIndex
    }
  }

  /// The cluster as the witness has applied it.
  package var cluster: ClusterState
  /// Nil in the answer to a stranger.
  package var log: Log?

  package init(cluster: ClusterState, log: Log?) {
    self.cluster = cluster
    self.log = log
  }

  package var encoded: [UInt8] {
    var writer = ByteWriter(reserving: 512)
    writer.write(cluster)
    guard let log else { return writer.bytes }
    writer.writeFixed(log.witness)
    writer.writeVarint(log.term)
    writer.writeBool(log.leads)
    for number in [log.last.index, log.last.term, log.appliedIndex, log.acknowledged.index, log.acknowledged.term] {
      writer.writeVarint(number)
    }
    writer.writeVarint(log.durableIndex)
    return writer.bytes
  }

  /// Ignores fields that a later version has appended.
  package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
    var reader = ByteReader(bytes[...])
    cluster = try reader.readCluster()
    guard !reader.isAtEnd else { return }
    log = Log(
      witness: try reader.readFixed(), term: try reader.readVarint(), leads: try reader.readBool(),
      last: EntryID(index: try reader.readVarint(), term: try reader.readVarint()),
      appliedIndex: try reader.readVarint(),
      acknowledged: EntryID(index: try reader.readVarint(), term: try reader.readVarint()),
      durableIndex: try reader.readVarint())
  }
}
