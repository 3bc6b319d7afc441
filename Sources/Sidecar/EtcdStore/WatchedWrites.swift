import CacheSidecar
import Keyspace
import Primitives
import Synchronization

/// Passes all requests on, and remembers whether etcd has refused the last put of one of the sidecar's own keys. At its
/// quota, etcd still answers reads and deletions.
final class WatchedWrites: EtcdBackend {
  private let backend: any EtcdBackend
  private let prefix: Bytes
  private let lastRefusal = Mutex<String?>(nil)

  init(_ backend: any EtcdBackend, below prefix: Bytes) {
    self.backend = backend
    self.prefix = prefix
  }

  var refusal: String? { lastRefusal.withLock { $0 } }

  func transact(_ request: TransactionRequest) async throws(EtcdFailure) -> EtcdTransactionAnswer {
    guard putsOwnKey(request) else { return try await backend.transact(request) }
    do {
      let answer = try await backend.transact(request)
      lastRefusal.withLock { $0 = nil }
      return answer
    } catch {
      note(error)
      throw error
    }
  }

  func grant(seconds: Int64) async throws(EtcdFailure) -> (lease: LeaseID, seconds: Int64) {
    do { return try await backend.grant(seconds: seconds) } catch {
      note(error)
      throw error
    }
  }

  private func putsOwnKey(_ request: TransactionRequest) -> Bool {
    request.success.contains { operation in
      switch operation {
      case .put(let put): put.key.hasPrefix(prefix)
      case .transaction(let inner): putsOwnKey(inner)
      case .range, .delete: false
      }
    }
  }

  private func note(_ failure: EtcdFailure) {
    if case .unavailable = failure.storeError { return }
    lastRefusal.withLock { $0 = failure.storeError.description }
  }

  func range(_ query: RangeQuery) async throws(EtcdFailure) -> RangeResult { try await backend.range(query) }
  func revoke(_ lease: LeaseID) async throws(EtcdFailure) { try await backend.revoke(lease) }
  func keys(of lease: LeaseID) async throws(EtcdFailure) -> [Bytes]? { try await backend.keys(of: lease) }
  func keepAlive(_ lease: LeaseID) async throws(EtcdFailure) -> Bool { try await backend.keepAlive(lease) }

  func watch(_ range: KeyRange, from revision: Int64, telling kind: WatchKind) -> AsyncThrowingStream<
    WatchBatch, any Error
  > {
    backend.watch(range, from: revision, telling: kind)
  }
}
