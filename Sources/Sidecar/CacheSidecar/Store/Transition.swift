import Keyspace
import Primitives
import SidecarCore

/// A guarded, atomic change. If the comparisons hold, `grants` are granted, `operations` run and `revokes` end;
/// otherwise nothing happens. All of it happens at once, so that nobody can renew a lease that has lost its marker.
///
/// Each grant is for the marker that an operation attaches to its ID. A store whose entries share leases attaches the
/// marker to a shared lease instead, and takes `revokes` as leases that lose a marker. The comparisons must therefore
/// verify that each removed marker is as it was read.
package struct Transition: Sendable {
  /// Well below the size limit of a log entry.
  package static let maxCommitBytes = 1024 * 1024

  package var comparisons: [Comparison]
  package var grants: [EntryLease]
  package var operations: [Operation]
  /// Leases that end with this transition. Their keys do not expire: the operations delete them or put them again.
  package var revokes: [LeaseID]
  /// It adds what a caller has sent. A node refuses only such transitions at its quota: the others keep what is used and
  /// remove what is not, which is how the node gets below its quota again.
  package var needsRoom = false
  /// It is one of very many, and gives way to callers on a node.
  package var isBackground = false

  package init(
    comparisons: [Comparison] = [], grants: [EntryLease] = [], operations: [Operation] = [], revokes: [LeaseID] = []
  ) {
    self.comparisons = comparisons
    self.grants = grants
    self.operations = operations
    self.revokes = revokes
  }
}

package enum TransitionOutcome: Sendable {
  /// Has one placement for each grant if entries share leases, otherwise none.
  case done(placements: [MarkerPlacement], revision: Int64)
  /// The guard failed because of another change: read again.
  case conflict
}

extension Transition {
  package init(_ change: EntryChange) {
    self.init(
      comparisons: change.comparisons, grants: change.grants, operations: change.operations, revokes: change.revokes)
  }

  /// Splits operations that need not be atomic into transactions that every store accepts.
  static func preparing(_ operations: [Operation]) -> [Transition] {
    operations.parts(of: Limits.maxStoreOperations).map { Transition(operations: Array($0)) }
  }

  package var approximateBytes: Int {
    TransactionRequest(comparisons: comparisons, success: operations)
      .approximateBytes(granting: grants.count, revoking: revokes.count)
  }

  package init(_ append: JournalPlanner.Append) {
    self.init(
      comparisons: append.comparisons, grants: append.grants, operations: append.operations, revokes: append.revokes)
  }
}

extension PutUnchangedRequest {
  /// One transition for each record.
  package var transitions: [Transition] {
    items.map { item in
      Transition(
        comparisons: [.isAt(item.key, revision: item.modRevision), .isAbsent(item.absentKey)] + comparisons,
        operations: [.put(PutRequest(item.key, item.value))])
    }
  }
}

extension JournalPlanner.Evictions {
  var approximateBytes: Int {
    let lead = Transition(append).approximateBytes
    return switch changes {
    case .each(let changes): changes.reduce(lead) { $0 + Transition($1).approximateBytes }
    case .inBulk(let request): lead + request.approximateBytes
    }
  }
}

extension TransitionOutcome {
  /// Nil when the guard failed.
  package var revision: Int64? {
    if case .done(_, let revision) = self { revision } else { nil }
  }

  /// The places of this change's markers; empty if its guard failed.
  package var placements: [MarkerPlacement] {
    if case .done(let placements, _) = self { placements } else { [] }
  }
}
