import CacheSidecar
import Keyspace
import Primitives

/// The requests of `ClusterStore` to an etcd cluster, implemented by the client and by a model in tests.
package protocol EtcdBackend: Sendable {
  /// Linearizable.
  func range(_ query: RangeQuery) async throws(EtcdFailure) -> RangeResult
  func transact(_ request: TransactionRequest) async throws(EtcdFailure) -> EtcdTransactionAnswer
  /// Grants a lease. Returns its ID and its TTL, which is at least the one asked for.
  func grant(seconds: Int64) async throws(EtcdFailure) -> (lease: LeaseID, seconds: Int64)
  /// Revokes a lease. It is not an error if the lease has already ended.
  func revoke(_ lease: LeaseID) async throws(EtcdFailure)
  /// Returns the keys that are attached to a lease; nil if there is no such lease.
  func keys(of lease: LeaseID) async throws(EtcdFailure) -> [Bytes]?
  /// Returns false if there is no such lease.
  func keepAlive(_ lease: LeaseID) async throws(EtcdFailure) -> Bool
  /// Does the same as `SidecarStore.watch`, for any range. The events tell a previous lease only with a previous record.
  func watch(_ range: KeyRange, from revision: Int64, telling kind: WatchKind) -> AsyncThrowingStream<
    WatchBatch, any Error
  >
}

package struct EtcdTransactionAnswer: Sendable {
  package var result: TransactionResult
  package var revision: Int64

  package init(result: TransactionResult, revision: Int64) {
    self.result = result
    self.revision = revision
  }
}

package enum EtcdFailure: Error, Sendable {
  /// A put names a lease that has ended; nothing was changed.
  case leaseNotFound
  /// The request may have been carried out, or may still be.
  case unanswered(String)
  /// The requested revision has been compacted.
  case compacted
  case other(SidecarStoreError)

  var storeError: SidecarStoreError {
    switch self {
    case .leaseNotFound: .unavailable("a lease has ended meanwhile")
    case .unanswered(let why): .unavailable(why)
    case .compacted: .compaction
    case .other(let error): error
    }
  }
}
