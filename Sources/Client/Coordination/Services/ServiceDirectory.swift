import CoordinationCore
import EtcdClient
import Logging
import ServiceLifecycle
import Synchronization

/// The instances of a service, in a local list that follows the store.
///
/// `list` never waits. It also works while the store is unavailable, and is then marked as stale. Within a second after
/// the store's return it is correct again. An instance that dies is removed when its lease has expired. `run` must be
/// running, in a `ServiceGroup` or as a child task.
public final class ServiceDirectory: Service {
  /// The instances at one moment.
  public struct List: Hashable, Sendable {
    /// Sorted by `id`.
    public var instances: [ServiceInstance]
    /// The store has not answered for a while (`FollowOptions.staleAfter`), or not yet, so instances may have been
    /// added or removed.
    public var isStale: Bool
    /// The store revision up to which the list is complete.
    public var revision: Int64

    public func instance(_ id: String) -> ServiceInstance? {
      // Sorted by id.
      var (low, high) = (0, instances.count)
      while low < high {
        let middle = (low + high) / 2
        if instances[middle].id < id { low = middle + 1 } else { high = middle }
      }
      return low < instances.count && instances[low].id == id ? instances[low] : nil
    }
  }

  /// All differences from the previous update.
  public struct Update: Hashable, Sendable {
    public var list: List
    public var added: [ServiceInstance]
    /// Instances whose metadata, address or registration has changed.
    public var changed: [ServiceInstance]
    /// The removed instances in their last known state.
    public var removed: [ServiceInstance]
  }

  public let prefix: String
  let lists = Broadcast(List(instances: [], isStale: true, revision: 0))
  private let followed: FollowedPrefix<ServiceInstance>
  private let client: EtcdClient

  /// - Parameter prefix: includes the final slash, as in `/services/master/`.
  public init(
    prefix: String, client: EtcdClient, options: FollowOptions = FollowOptions(),
    logger: Logger = Logger(label: "service-directory", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    self.prefix = prefix
    self.client = client
    let length = prefix.utf8.count
    followed = FollowedPrefix(
      client: client, prefix: Array(prefix.utf8), options: options, logger: logger
    ) { ServiceInstance($0, prefixBytes: length) }
  }

  /// Follows `/services/SERVICE/`.
  public convenience init(
    service: String, client: EtcdClient, options: FollowOptions = FollowOptions(),
    logger: Logger = Logger(label: "service-directory", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    self.init(prefix: ServiceKeys.prefix(of: service), client: client, options: options, logger: logger)
  }

  /// The last known list.
  public var list: List { lists.value }
  public var instances: [ServiceInstance] { list.instances }

  /// Reads a prefix once, without a directory. The result is sorted by id.
  public static func read(prefix: String, client: EtcdClient) async throws(EtcdError) -> [ServiceInstance] {
    var instances: [ServiceInstance] = []
    for try await page in client.pages(of: EtcdClient.RangeRequest(.prefix(prefix))) {
      instances += page.keyValues.map { ServiceInstance($0, prefixBytes: prefix.utf8.count) }
    }
    return list(of: instances)
  }

  /// Sorted by id, without duplicates. Keys that differ in bytes can be equal as text (composed characters, invalid
  /// UTF-8). The one written last is used.
  private static func list(of instances: some Sequence<ServiceInstance>) -> [ServiceInstance] {
    Dictionary(instances.map { ($0.id, $0) }) { $0.revision > $1.revision ? $0 : $1 }.values.sorted { $0.id < $1.id }
  }

  /// Follows the store until the task is cancelled or a graceful shutdown begins.
  public func run() async throws {
    await cancelWhenGracefulShutdown {
      await withTaskGroup { group in
        group.addTask { await self.followed.run() }
        group.addTask { await self.publish() }
        await group.next()
        group.cancelAll()
      }
    }
    lists.finish()
  }

  private func publish() async {
    var seen = 0
    while let version = await followed.views.next(after: seen) {
      seen = version.number
      let view = version.value
      guard view.isComplete else { continue }
      let instances = Self.list(of: view.mirror.entries.values.lazy.map(\.record))
      lists.publish(List(instances: instances, isStale: view.isStale, revision: view.mirror.revision))
    }
    var last = lists.value
    last.isStale = true
    lists.publish(last)
  }

  /// Returns when the list has been read and satisfies `isWanted`.
  /// - Throws: `CancellationError`, also if `run` has ended.
  @discardableResult
  public func list(where isWanted: @Sendable (List) -> Bool = { _ in true }) async throws -> List {
    guard let list = await lists.first(where: { $0.revision > 0 && isWanted($0) }) else { throw CancellationError() }
    return list
  }

  /// The revision at which an instance was last registered or changed, read from the store. The local list may be
  /// older. A list of this revision or a later one contains every instance registered before the call.
  func newestRevision() async throws(EtcdError) -> Int64 {
    var request = EtcdClient.RangeRequest(.prefix(prefix), limit: 1, keysOnly: true)
    request.sort = EtcdClient.RangeRequest.Sort(by: .modRevision, isDescending: true)
    return try await client.range(request).keyValues.first?.modRevision ?? 0
  }

  /// The current list, then all changes, until `run` ends or the task is cancelled. A slow reader gets several changes
  /// combined into one.
  public var updates: Updates { Updates(lists: lists) }

  public struct Updates: AsyncSequence, Sendable {
    public typealias Element = Update
    public typealias Failure = Never

    let lists: Broadcast<List>

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(lists: lists) }

    public struct AsyncIterator: AsyncIteratorProtocol {
      let lists: Broadcast<List>
      private var seen = 0
      private var last: List?

      init(lists: Broadcast<List>) { self.lists = lists }

      public mutating func next() async -> Update? { await next(isolation: nil) }

      public mutating func next(isolation actor: isolated (any Actor)?) async -> Update? {
        while let version = await lists.next(after: seen) {
          seen = version.number
          let update = Update(from: last, to: version.value)
          let isFirst = last == nil
          let wasStale = last?.isStale
          last = version.value
          if isFirst || update.hasChanges || wasStale != version.value.isStale { return update }
        }
        return nil
      }
    }
  }
}

extension ServiceDirectory.Update {
  init(from old: ServiceDirectory.List?, to new: ServiceDirectory.List) {
    let before = Dictionary(uniqueKeysWithValues: (old?.instances ?? []).map { ($0.id, $0) })
    let after = Set(new.instances.map(\.id))
    list = new
    added = new.instances.filter { before[$0.id] == nil }
    changed = new.instances.filter { before[$0.id] != nil && before[$0.id] != $0 }
    removed = (old?.instances ?? []).filter { !after.contains($0.id) }
  }

  var hasChanges: Bool { !added.isEmpty || !changed.isEmpty || !removed.isEmpty }
}
