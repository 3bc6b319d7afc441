import CacheSidecar
import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdClientCore
import Primitives
import SidecarCore
import SidecarServer
import Synchronization

/// The link of a callback whose sidecar has a store: a node, or a sidecar on etcd.
package struct DirectLink: CallbackLink {
  private let sidecar: Sidecar
  private let shares: ShareLinks

  package init(_ sidecar: Sidecar, shares: ShareLinks = ShareLinks()) {
    self.sidecar = sidecar
    self.shares = shares
  }

  private var hub: EventHub { sidecar.hub }

  // MARK: Events

  package func follow(_ subscription: Subscription, _ take: @Sendable ([CallbackMessage]) async -> Void)
    async throws(OpFailure)
  {
    let service: SubscriberService = try await hub.service(for: subscription)
    guard !Task.isCancelled else { return }
    let connection: UInt64 = hub.newConnection()
    let sink: CallbackSink = CallbackSink()
    await service.attach(connection, subscription, .stream, sink)
    hub.leaderWatch.onLoss(connection) { sink.close(with: nil) }
    for await batch in sink.batches { await take(CallbackMessage.all(in: batch)) }
    hub.leaderWatch.forget(connection)
    await service.detach(connection)
  }

  package func areDue(_ sequences: [UInt64], for name: String) async throws(OpFailure) -> [Bool] {
    let service: SubscriberService = try await hub.serviceOfConsumer(name)
    do { return try await service.areDue(sequences) } catch { throw OpFailure(error) }
  }

  package func send(_ answers: [SubscriberOp], disk: ServerFolder.Space?, as name: String) async throws(OpFailure)
    -> Receipt
  {
    var ops: [SubscriberOp] = answers
    if let disk { ops.append(.report(try JanitorReport(diskOfServer: disk.fields), wantedKeys: 0)) }
    var receipt: Receipt = Receipt()
    if try await hub.takeFromWaitingCallback(ops, name: name, at: nil) { return receipt }
    let service: SubscriberService = try await hub.serviceOfConsumer(name)
    try await hub.catchUp(through: ops.compactMap(\.lastSettled).max())
    for (op, reply) in zip(ops, await service.perform(ops)) {
      switch reply {
      case .ok(.acknowledged(let floor)): receipt.floor = max(receipt.floor, floor)
      case .ok(.statistics(let statistics)): receipt.floor = max(receipt.floor, statistics.acknowledged)
      case .failure(let refused) where refused.code == .stale: receipt.stale.append(op)
      case .failure(let refused): throw OpFailure(refused.code, refused.message)
      default: break
      }
    }
    return receipt
  }

  package func forget(_ name: String) async throws(OpFailure) {
    try await SubscribersAPI.forget(name, at: hub).checkForgotten()
  }

  // MARK: The list

  package func hasBlobs(in name: String) async throws(OpFailure) -> Bool {
    let cache: SidecarCache = try cache(name)
    var query: EntryListQuery = EntryListQuery()
    query.limit = Self.sampledEntries
    do {
      return try await sidecar.list(query, in: cache).entries.contains {
        $0.record.state == .live && $0.record.sizeBytes > 0
      }
    } catch { throw OpFailure(error) }
  }

  package func tell(_ stage: ListStage, in name: String) async throws(OpFailure) {
    let list: FirstList = FirstList(of: try cache(name), sidecar.context)
    do {
      switch stage {
      case .begin: try await list.take(.announcement)
      case .absent: try await list.take(.noList)
      case .end: try await list.finish()
      }
    } catch { throw OpFailure(error) }
  }

  package func adopt(_ adoptions: BlobListing.Adoptions, in name: String) async throws(OpFailure) {
    let cache: SidecarCache = try cache(name)
    guard cache.share == nil else {
      // The sidecars of the other shares take their keys by HTTP.
      let api: RegistrationsAPI = RegistrationsAPI(sidecar: sidecar, links: shares)
      _ = try await api.response(to: adoptions.request(in: name), in: cache).successfulBody()
      return
    }
    let hasPaths: Bool = sidecar.hasPathsAsKeys(cache)
    let requests: [(key: Bytes, request: EntryRequest)] = adoptions.blobs.map { blob in
      let key: Bytes = hasPaths ? KeyEncoding.withoutDot(blob.key) ?? blob.key : blob.key
      return (key, .register(adoptions.registration(of: blob)))
    }
    for case .failure(let error) in await sidecar.perform(requests, in: cache, hook: .batch) { throw OpFailure(error) }
  }

  private func cache(_ name: String) throws(OpFailure) -> SidecarCache {
    guard let cache = sidecar.caches[name] else { throw OpFailure(.unavailable, "no cache is called \(name)") }
    return cache
  }
}

/// Takes a subscriber's events as values. The subscription's `inflight` limits their number.
private final class CallbackSink: EventSink {
  let batches: AsyncStream<[EventMessage]>
  let isCongested: Bool = false
  private let input: AsyncStream<[EventMessage]>.Continuation
  private let collected: Mutex<[EventMessage]> = Mutex([])

  init() {
    let pair = AsyncStream<[EventMessage]>.makeStream()
    batches = pair.stream
    input = pair.continuation
  }

  func send(_ message: EventMessage) { collected.withLock { $0.append(message) } }

  func flush() -> Bool {
    input.yield(collected.withLock { exchange(&$0, with: []) })
    return false
  }

  func close(with message: EventMessage?) { input.finish() }
}

extension OpFailure {
  fileprivate init(_ error: SidecarStoreError) { self.init(.unavailable, error.description) }
}
