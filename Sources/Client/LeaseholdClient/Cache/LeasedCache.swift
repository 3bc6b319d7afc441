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
  /// An upload outlasts a deletion that ends when it is cancelled.
  private static let uploadWaitSeconds = StoreCalls.cancelSeconds + 10

  private let context: CacheContext
  private let isRunning = Atomic(false)

  /// Creates the service, without connecting.
  ///
  /// - Parameters:
  ///   - name: The name of a cache in the node's settings.
  ///   - address: The sidecar's API.
  ///   - store: Your blobs.
  ///   - subscriber: The name under which evictions wait for this store, also while the server is down. The default is
  ///     `server-` and the cache's name. If a cache has several stores, each needs a name of its own that lasts as long as it.
  ///   - logger: Gets one line for each problem, such as a mistyped cache or a refused certificate.
  public init(
    _ name: String, at address: SidecarAddress, store: any BlobStore, subscriber: String? = nil,
    logger: Logger = Logger(label: "leasehold")
  ) {
    var logger = logger
    logger[metadataKey: "cache"] = "\(name)"
    let calls = CacheCalls(SidecarCalls(address), cache: name, subscriber: subscriber ?? "server-\(name)")
    let problems = ProblemLog(logger)
    context = CacheContext(calls: calls, store: StoreCalls(store, problems: problems), problems: problems)
  }

  /// Notes the use of a blob that the store has. It never waits: the report follows in the background.
  public func hit(_ key: String) {
    let key = Bytes(key)
    guard CacheState.isValid(key) else { return }
    context.state.changeQuietly { $0.hit(key) }
  }

  /// Notes that your server has deleted a blob by itself, so that it no longer counts towards a limit. It never waits.
  ///
  /// The report works like `leasehold evict`: the blobs that refer to this one go too, and so do its copies in other stores of
  /// the cache. Nothing is reported if the store has the blob again.
  public func deleted(_ key: String) {
    let bytes = Bytes(key)
    guard CacheState.isValid(bytes) else { return }
    if context.state.change({ $0.noteDeletion(of: bytes) }) { return }
    context.problems.note(
      "too many reports wait, so a deleted blob counts until it expires", reason: key.debugDescription, level: .warning)
  }

  /// Calls `write`, which stores a blob, and reports the upload in the background with the size that the store gives.
  ///
  /// No eviction of the older blob deletes the new one. This call waits only for a deletion of this key that is under way.
  /// Uploads of one key may run side by side.
  ///
  /// - Throws: The error of `write`. Without calling it, `CancellationError`, or ``LeaseholdError/Kind/invalidArgument`` for a
  ///   key that is empty or has more than 1,024 bytes, since its blob could never expire.
  ///   ``LeaseholdError/Kind/unavailable`` if the deletion of the older blob hangs for more than a minute.
  @discardableResult
  public nonisolated(nonsending) func upload<Value>(
    _ key: String, write: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    try await store(Bytes(key), refs: nil, write: write)
  }

  /// Like ``upload(_:write:)``, for a blob that needs others, such as an action with its outputs.
  ///
  /// The blobs in `refs` do not go before this one. The list replaces that of an earlier upload.
  ///
  /// - Throws: Also ``LeaseholdError/Kind/invalidArgument`` for more than 10,000 refs, or more than 256 KiB of them.
  @discardableResult
  public nonisolated(nonsending) func upload<Value>(
    _ key: String, refs: [String], write: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    let refs = refs.map { Bytes($0) }
    guard CacheState.areValid(refs: refs) else {
      let rule = "at most \(Limits.maxEntryRefs) valid keys, of \(Limits.maxEntryAttributeBytes) bytes together"
      throw LeaseholdError(.invalidArgument, "the refs of \(key.debugDescription) must be \(rule)")
    }
    return try await store(Bytes(key), refs: refs, write: write)
  }

  private nonisolated(nonsending) func store<Value>(
    _ key: Bytes, refs: [Bytes]?, write: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    guard CacheState.isValid(key) else {
      throw LeaseholdError(.invalidArgument, "a key has 1 to \(Limits.maxCacheKeyBytes) bytes, not \(key.count)")
    }
    try Task.checkCancellation()
    guard await context.state.wait(atMost: .seconds(Self.uploadWaitSeconds), until: { $0.beginUpload(key) }) else {
      try Task.checkCancellation()
      throw LeaseholdError(.unavailable, "the store has not deleted \(key) within \(Self.uploadWaitSeconds) s")
    }
    do {
      let value = try await write()
      noteUpload(of: key, refs: refs)
      return value
    } catch {
      context.state.change { $0.endUpload(key, isStored: false) }
      throw error
    }
  }

  private func noteUpload(of key: Bytes, refs: [Bytes]?) {
    let isComplete = context.state.change { state in
      state.endUpload(key, isStored: true)
      guard let refs else { return true }
      return state.note(refs: refs, of: key)
    }
    if isComplete { return }
    context.problems.note("too many reports wait, so an upload loses its refs", reason: "\(key)", level: .warning)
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
        group.addTask { await context.store.watch() }
        group.addTask { await sender.run() }
        group.addTask { await EventPoller(context: context).run() }
        group.addTask { await BlobAdopter(context: context).run() }
        group.addTask { await BlobDeleter(context: context).run() }
      }
    }
    if !Task.isCancelled { await sender.flush() }
    context.store.cancelAll()
  }
}
