import Keyspace
import Primitives
import StateMachine

/// Reads the keyspace without holding the applied state's lock, or the event loop, for long.
///
/// A few keys whose versions are in memory are read under the lock. Everything else is read from a copy taken under it,
/// so that no writer waits for the engine's disk. The copy is cheap because it shares all nodes; writes that come
/// meanwhile duplicate the few nodes they change. In both cases the answer shows the keyspace at one moment, and no
/// compaction can interfere.
struct RangeReader<Node: NodeHandle>: Sendable {
  /// Maximum number of keys to read under the lock.
  private static var maxKeysUnderLock: Int { 256 }
  /// Maximum number of keys, and of bytes, to read on an event loop. The bytes are more than any single key and value
  /// can have.
  private static var maxKeysOnLoop: Int { 4_096 }
  private static var maxBytesOnLoop: Int { 2 << 20 }

  enum Reading {
    case done(Result<RangeResult, KeyspaceError>)
    /// Too long for an event loop: read from this copy on another thread.
    case scan(Keyspace)
  }

  let node: Node

  func read(_ query: RangeQuery) -> Reading {
    let reading = node.read { state -> Reading in
      guard state.keyspace.isAtHand(query.range, revision: query.revision, limit: Self.maxKeysUnderLock) else {
        return .scan(state.keyspace)
      }
      return .done(state.keyspace.outcome(of: query))
    }
    guard case .scan(let copy) = reading, copy.isShort(query.range, limit: Self.maxKeysOnLoop),
      let outcome = copy.outcome(of: query, maxBytes: Self.maxBytesOnLoop)
    else { return reading }
    return .done(outcome)
  }

  /// Returns a copy for running a read-only transaction, and whether that is short enough for an event loop.
  func prepare(_ request: TransactionRequest) -> (copy: Keyspace, isShort: Bool) {
    let copy = node.read { $0.keyspace }
    var bytesLeft = Self.maxBytesOnLoop
    let isShort = request.reads.allSatisfy { read in
      copy.isShort(
        read.range, revision: read.revision, limit: Self.maxKeysOnLoop / Limits.maxTxnOperations, bytesLeft: &bytesLeft)
    }
    return (copy, isShort)
  }
}

extension Keyspace {
  fileprivate func outcome(of query: RangeQuery) -> Result<RangeResult, KeyspaceError> {
    do throws(KeyspaceError) { return .success(try range(query)) } catch { return .failure(error) }
  }

  /// nil if the result exceeds `maxBytes`.
  fileprivate func outcome(of query: RangeQuery, maxBytes: Int) -> Result<RangeResult, KeyspaceError>? {
    do throws(KeyspaceError) { return try range(query, maxBytes: maxBytes).map { .success($0) } } catch {
      return .failure(error)
    }
  }

  /// Runs a read-only transaction at the keyspace's revision.
  func answer(_ request: TransactionRequest) throws(KeyspaceError) -> TransactionResult {
    var copy = self
    var events: [KeyspaceEvent] = []
    let result = try copy.transact(request, leaseExists: { _ in false }, events: &events)
    precondition(events.isEmpty, "a transaction that only reads has changed something")
    return result
  }
}

extension TransactionRequest {
  /// All ranges that the transaction may read, with their revisions.
  fileprivate var reads: [(range: KeyRange, revision: Int64)] {
    comparisons.map { ($0.range, 0) }
      + (success + failure).flatMap { operation -> [(range: KeyRange, revision: Int64)] in
        switch operation {
        case .range(let query): [(query.range, query.revision)]
        case .delete(let request): [(request.range, 0)]
        case .put: []
        case .transaction(let inner): inner.reads
        }
      }
  }
}
