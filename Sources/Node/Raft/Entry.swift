package struct Entry: Hashable, Sendable {
  package enum Payload: Hashable, Sendable {
    /// The empty entry with which a new leader commits the entries of its predecessors (thesis §6.4, §3.6.2).
    case empty
    /// A `CommandBatch`, opaque here.
    case command([UInt8])
    /// Changes the membership as soon as the entry is appended (thesis §4.1). The command is for the state machine; it
    /// is opaque here and may be empty.
    case membership(Membership, command: [UInt8])
  }

  package var index: LogIndex
  package var term: Term
  package var payload: Payload

  package init(index: LogIndex, term: Term, payload: Payload) {
    self.index = index
    self.term = term
    self.payload = payload
  }

  /// The entry's size in backlogs, windows and messages: its payload and a constant for the rest, so that even empty
  /// entries count.
  var weightBytes: Int {
    switch payload {
    case .empty: Entry.overheadBytes
    case .command(let bytes): bytes.count + Entry.overheadBytes
    case .membership(let membership, let command): membership.weightBytes + command.count + Entry.overheadBytes
    }
  }

  static let overheadBytes = 24
}

/// Identifies an entry. If two logs contain an entry with the same ID, the entries and all entries before them are
/// equal (log matching, thesis §3.5).
package struct EntryID: Hashable, Sendable {
  package var index: LogIndex
  package var term: Term

  package init(index: LogIndex, term: Term) {
    self.index = index
    self.term = term
  }
}

/// State that a member must store in addition to its log.
package struct HardState: Hashable, Sendable {
  package var term: Term
  /// The candidate that received this member's vote in `term`; 0 if there is none.
  package var vote: NodeID
  /// A lower bound of the commit index, which saves work after a restart. The entry at this index was durable before
  /// this record was handed out, so a torn write cannot leave it pointing to an entry that was replaced.
  package var commit: LogIndex

  package init(term: Term = 0, vote: NodeID = 0, commit: LogIndex = 0) {
    self.term = term
    self.vote = vote
    self.commit = commit
  }
}
