import CacheSidecar
import EtcdClient
import EtcdCoding
import Keyspace
import Primitives

/// Connects to a cluster through the client library.
package struct EtcdClientBackend: EtcdBackend {
  /// A later answer is of no use for the renewal of a session.
  private static let keepAliveTimeout = Duration.seconds(2)
  /// A member that is cut off from the others holds a write for seven seconds. The sidecar's writes are guarded, so it
  /// can give up earlier, read what has happened and go on.
  private static let writeTimeout = Duration.seconds(4)

  private let client: EtcdClient

  package init(_ client: EtcdClient) { self.client = client }

  private func asking<Value>(_ body: () async throws(EtcdError) -> Value) async throws(EtcdFailure) -> Value {
    do { return try await body() } catch { throw EtcdFailure(error) }
  }

  package func range(_ query: RangeQuery) async throws(EtcdFailure) -> RangeResult {
    let answer = try await asking { () async throws(EtcdError) in
      try await client.perform(.range, query.wireBuffer, timeout: nil)
    }
    do { return try RangeResult(wire: answer) } catch { throw .unreadable(error) }
  }

  package func transact(_ request: TransactionRequest) async throws(EtcdFailure) -> EtcdTransactionAnswer {
    let answer = try await asking { () async throws(EtcdError) in
      try await client.perform(
        request.isReadOnly ? .readOnlyTransaction : .transaction, request.wireBuffer, timeout: Self.writeTimeout)
    }
    do {
      let reply = try TransactionReply(wire: answer)
      return EtcdTransactionAnswer(result: reply.result, revision: reply.revision)
    } catch {
      throw .unreadable(error)
    }
  }

  package func grant(seconds: Int64) async throws(EtcdFailure) -> (lease: LeaseID, seconds: Int64) {
    let lease = try await asking { () async throws(EtcdError) in
      try await client.grantLease(ttl: .seconds(seconds), timeout: Self.writeTimeout)
    }
    return (lease.id.rawValue, lease.ttl.components.seconds)
  }

  package func revoke(_ lease: LeaseID) async throws(EtcdFailure) {
    _ = try await asking { () async throws(EtcdError) in
      try await client.revokeLease(EtcdClient.LeaseID(rawValue: lease))
    }
  }

  package func keys(of lease: LeaseID) async throws(EtcdFailure) -> [Bytes]? {
    let time = try await asking { () async throws(EtcdError) in
      try await client.leaseTimeToLive(EtcdClient.LeaseID(rawValue: lease), returnsKeys: true)
    }
    return time.map { $0.keys.map { Bytes($0) } }
  }

  package func keepAlive(_ lease: LeaseID) async throws(EtcdFailure) -> Bool {
    try await asking { () async throws(EtcdError) in
      try await client.renewLease(EtcdClient.LeaseID(rawValue: lease), timeout: Self.keepAliveTimeout)
    } != nil
  }

  package func watch(
    _ range: KeyRange, from revision: Int64, telling kind: WatchKind
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    var options = EtcdClient.WatchOptions(startRevision: revision, skipsPuts: kind == .deletions)
    options.returnsPrevious = kind == .changesWithPrevious
    let watch = client.watch(EtcdClient.KeyRange(range), options)
    return AsyncThrowingStream {
      // The iterator has no state of its own, so each call can make a new one.
      var iterator = watch.makeAsyncIterator()
      do {
        return try await iterator.next().map { WatchBatch($0) }
      } catch let error as EtcdError {
        throw EtcdFailure(error).storeError
      }
    }
  }
}

extension EtcdFailure {
  fileprivate static func unreadable(_ error: ProtobufError) -> EtcdFailure {
    .unanswered("the store's answer cannot be read: \(error)")
  }

  init(_ error: EtcdError) {
    self =
      switch error {
      case _ where error.isLeaseNotFound: .leaseNotFound
      case _ where error.isSpaceExceeded: .other(.spaceExceeded)
      case .compacted: .compacted
      case .refused, .configuration: .other(.refused(error.description))
      case .unanswered, .badAnswer: .unanswered(error.description)
      case .unreachable, .cancelled, .closed: .other(.unavailable(error.description))
      }
  }
}

// MARK: Requests

extension EtcdClient.KeyRange {
  init(_ range: KeyRange) {
    self =
      switch range {
      case .single(let key): .key(key.array)
      case .halfOpen(let start, let end): .between(start.array, end.array)
      case .from(let start): .from(start.array)
      }
  }
}

// MARK: Answers

extension KeyRecord {
  init(_ keyValue: EtcdClient.KeyValue) {
    self.init(
      key: Bytes(keyValue.key), value: Bytes(keyValue.value), createRevision: keyValue.createRevision,
      modRevision: keyValue.modRevision, version: keyValue.version, lease: keyValue.lease?.rawValue ?? 0)
  }
}

extension WatchBatch {
  init(_ batch: EtcdClient.WatchBatch) {
    self.init(events: batch.events.map { KeyspaceEvent($0) }, revision: batch.revision)
  }
}

extension KeyspaceEvent {
  /// etcd does not report why a key was deleted. For the sidecar's keys, the cause is nearly always the end of a lease.
  /// Every deletion counts where the difference matters, that is, for which hits are still covered.
  init(_ event: EtcdClient.WatchEvent) {
    let kind: Kind =
      switch event.kind {
      case .put: .put
      case .delete(.deleted): .delete(.deleted)
      case .delete: .delete(.leaseExpired)
      }
    self.init(kind: kind, record: KeyRecord(event.keyValue), previous: event.previous.map(KeyRecord.init))
  }
}
