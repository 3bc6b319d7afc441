import EtcdClient
import Logging

/// An election. One of all candidates that campaign under a name leads: the first to come. When it leaves, the next one
/// follows.
///
/// The keys are those of etcd's concurrency package and `etcdctl elect` (`NAME/LEASE`), whose users can take part in
/// the same elections. It works with any etcd v3 cluster.
///
/// **Guarantees.** While `Tenure.isHeld` is true, its holder leads and nobody else does, as long as clock rates differ
/// by less than the margin and nobody deletes keys by hand. Actions that take effect after that check are protected by
/// the fencing token. A leader that dies is replaced within its lease's TTL (plus the time that the store takes to
/// notice); one that resigns is replaced at once.
public struct Election: Sendable {
  public let name: String
  public let options: TenureOptions
  private let client: EtcdClient
  private let logger: Logger

  public init(
    _ name: String, client: EtcdClient, options: TenureOptions = TenureOptions(),
    logger: Logger = Logger(label: "election", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    self.name = name
    self.client = client
    self.options = options
    self.logger = logger
  }

  private var prefix: [UInt8] { Array(name.utf8) + [UInt8(ascii: "/")] }

  /// Campaigns, and returns when the election is won. Waits as long as necessary, also while the store is unavailable.
  /// A candidate that loses its lease while it waits starts again at the end of the queue.
  ///
  /// - Parameter value: the leader's value for observers, such as its name or address.
  /// - Throws: `EtcdError` if repeating the request cannot help; `CancellationError` if the task is cancelled. The
  ///   candidacy has then ended.
  public func campaign(_ value: String) async throws -> Tenure { try await campaign(value) {} }

  package func campaign(_ value: String, onWait: @escaping @Sendable () async -> Void) async throws -> Tenure {
    let campaign = Campaign(
      client: client, prefix: prefix, value: Array(value.utf8), options: options, logger: logger, onWait: onWait)
    guard let tenure = try await campaign.win() else { preconditionFailure("a candidate waits its turn") }
    return tenure
  }

  /// Campaigns, runs `body` while leading, and resigns. If the leadership is lost, `body` is cancelled before anybody
  /// else can lead, and `CoordinationError.lost` is thrown. See `Tenure.whileHeld`.
  public func whileLeading<Result: Sendable>(
    _ value: String, _ body: @escaping @Sendable (Tenure) async throws -> Result
  ) async throws -> Result {
    try await campaign(value).whileHeld(body)
  }

  /// The current leader; nil if there is none.
  public func leader() async throws(EtcdError) -> Leader? {
    var request = EtcdClient.RangeRequest(.prefix(prefix), limit: 1)
    request.sort = .init(by: .createRevision)
    return try await client.range(request).keyValues.first.map { Leader($0) }
  }

  /// Follows the leader and its value: first the current state, then each change. A slow reader sees only the latest
  /// state. Continues while the store is unavailable, until the task is cancelled.
  public func observe() -> Leaders {
    Leaders(client: client, prefix: prefix, logger: logger)
  }

  /// A leader as observers see it.
  public struct Leader: Hashable, Sendable {
    public var key: [UInt8]
    public var value: [UInt8]
    public var fencingToken: Int64
    public var lease: EtcdClient.LeaseID?
    /// Revision at which the value was last proclaimed.
    public var modRevision: Int64

    init(_ keyValue: EtcdClient.KeyValue) {
      key = keyValue.key
      value = keyValue.value
      fencingToken = keyValue.createRevision
      lease = keyValue.lease
      modRevision = keyValue.modRevision
    }

    public var keyText: String { String(decoding: key, as: UTF8.self) }
    public var valueText: String { String(decoding: value, as: UTF8.self) }
  }

  /// The successive leaders of an election; nil while there is none.
  public struct Leaders: AsyncSequence, Sendable {
    public typealias Element = Leader?
    public typealias Failure = Never

    let client: EtcdClient
    let prefix: [UInt8]
    let logger: Logger

    public func makeAsyncIterator() -> AsyncIterator {
      AsyncIterator(FollowedPrefix(client: client, prefix: prefix, logger: logger) { Leader($0) })
    }

    public struct AsyncIterator: AsyncIteratorProtocol {
      private let followed: FollowedPrefix<Leader>
      /// Cancelled together with the iterator.
      private let running: RunningTask
      private var seen = 0
      private var last: Leader??

      init(_ followed: FollowedPrefix<Leader>) {
        self.followed = followed
        running = RunningTask { await followed.run() }
      }

      public mutating func next() async -> Leader?? { await next(isolation: nil) }

      public mutating func next(isolation actor: isolated (any Actor)?) async -> Leader?? {
        while let version = await followed.views.next(after: seen) {
          seen = version.number
          guard version.value.isComplete else { continue }
          let leader = version.value.mirror.first?.entry.record
          guard last == nil || last! != leader else { continue }
          last = .some(leader)
          return .some(leader)
        }
        return nil
      }
    }
  }
}

/// A task that is cancelled when its last reference is released.
final class RunningTask: Sendable {
  private let task: Task<Void, Never>

  init(_ body: @escaping @Sendable () async -> Void) { task = Task { await body() } }

  deinit { task.cancel() }
}
