import LeaseholdClientCore
import Logging
import Primitives
import ServiceLifecycle
import Synchronization

/// Keeps the blobs of a cache server on Leasehold's leases: it reports their uses, and deletes those that are evicted.
///
/// Run it as a service beside your server, call ``hit(_:)`` for each blob that you serve, and write blobs inside
/// ``upload(_:write:)``. No request waits for Leasehold, so the server starts and serves while Leasehold is away.
public final class LeasedCache: Service {
  private let context: CacheContext
  private let isRunning = Atomic(false)

  /// Creates the service, without connecting.
  ///
  /// - Parameters:
  ///   - name: The name of a cache in the node's settings.
  ///   - address: The sidecar's API.
  ///   - store: Your blobs.
  ///   - subscriber: The name under which evictions wait for this store, also while the server is down. The default is
  ///     `server-` and the cache's name. If a cache has several servers, each needs a name of its own that outlives it.
  ///   - logger: Gets one line for each problem, such as a mistyped cache or a refused certificate.
  public init(
    _ name: String, at address: SidecarAddress, store: any BlobStore, subscriber: String? = nil,
    logger: Logger = Logger(label: "leasehold")
  ) {
    var logger = logger
    logger[metadataKey: "cache"] = "\(name)"
    let calls = CacheCalls(SidecarCalls(address), cache: name, subscriber: subscriber ?? "server-\(name)")
    context = CacheContext(calls: calls, store: store, problems: ProblemLog(logger))
  }

  /// Notes the use of a blob that the store has. It never waits: the report follows in the background.
  public func hit(_ key: String) {
    let key = Bytes(key)
    guard CacheState.isValid(key) else { return }
    context.state.changeQuietly { $0.hit(key) }
  }

  /// Calls `write`, which stores a blob, and reports the upload in the background with the size that the store gives.
  ///
  /// No eviction of the older blob deletes the new one. This call waits only for a deletion of this key that is under way.
  /// Uploads of one key may run side by side.
  ///
  /// - Throws: The error of `write`. Without calling it, `CancellationError`, or ``LeaseholdError/Kind/invalidArgument`` for a
  ///   key that is empty or has more than 1,024 bytes, since its blob could never expire.
  @discardableResult
  public nonisolated(nonsending) func upload<Value>(
    _ key: String, write: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    let key = Bytes(key)
    guard CacheState.isValid(key) else {
      throw LeaseholdError(.invalidArgument, "a key has 1 to \(Limits.maxCacheKeyBytes) bytes, not \(key.count)")
    }
    guard await context.state.wait(until: { $0.beginUpload(key) }) else { throw CancellationError() }
    var isStored = false
    defer { context.state.change { $0.endUpload(key, isStored: isStored) } }
    let value = try await write()
    isStored = true
    return value
  }

  /// Works until its task is cancelled, or until a graceful shutdown, at which it sends its last reports for up to five seconds.
  ///
  /// It logs each failure of Leasehold or of the store, and tries again.
  ///
  /// - Throws: ``LeaseholdError/Kind/conflict`` if this service is running already.
  public func run() async throws(LeaseholdError) {
    guard !isRunning.exchange(true, ordering: .acquiring) else {
      throw LeaseholdError(.conflict, "this LeasedCache is running already: add it to only one group of services")
    }
    defer { isRunning.store(false, ordering: .releasing) }
    let sender = ReportSender(context: context)
    await cancelWhenGracefulShutdown { [context] in
      await withDiscardingTaskGroup { group in
        group.addTask { await sender.run() }
        group.addTask { await EventPoller(context: context).run() }
        group.addTask { await BlobAdopter(context: context).run() }
        group.addTask { await BlobDeleter(context: context).run() }
      }
    }
    if !Task.isCancelled { await sender.flush() }
  }
}
