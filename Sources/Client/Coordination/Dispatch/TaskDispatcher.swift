import CoordinationCore
import EtcdClient
import Logging
import Synchronization

/// Takes tasks from a reliable queue and has registered workers perform them. Run it only while leading:
///
///     try await election.whileLeading(me) { tenure in
///       try await dispatcher.run(fencingToken: tenure.fencingToken)
///     }
///
/// **Guarantees.** No task is lost: it is always waiting, held, parked or done, whichever process dies. Each task is
/// with one worker at a time. Before a task is given to another worker, the former one has confirmed that it has
/// stopped (`withdraw`, `fence`), or its registration has ended, at which point a worker stops all its tasks
/// (`ServiceRegistration.untilLost`).
///
/// A task is performed at least once, because a worker can die after its last effect and before its answer. The effects
/// happen once if the data they change is guarded by the task's `id`, and by the fencing token against delayed requests
/// of former leaders. A task is parked after `maxAttempts` attempts that failed or during which its worker or leader
/// died.
public final class TaskDispatcher: Sendable {
  public struct Options: Hashable, Sendable {
    /// Maximum number of tasks in progress.
    public var slots = 64
    /// Maximum number of tasks per worker, unless `slots` in the metadata of its registration gives another one.
    public var tasksPerWorker = 4
    public var maxAttempts = 5
    /// How long one request for a task may wait in the queue.
    public var takeTimeout: Duration = .seconds(2)
    /// Time between two checks for tasks that former leaders may have taken meanwhile.
    public var sweepInterval: Duration = .seconds(5)
    /// Time between two attempts to reach a queue or worker that does not answer.
    public var pause: Duration = .milliseconds(200)
    /// Delay before a task that a worker has refused or failed is assigned again.
    public var retryPause: Duration = .milliseconds(100)

    public init() {}
  }

  /// Counts of task results since the dispatcher was created.
  public struct Totals: Hashable, Sendable {
    public var done = 0
    public var failed = 0
    public var refused = 0
    /// Returned to the queue because a worker died or did not answer.
    public var lost = 0
    public var parked = 0
    /// Returned to the queue on behalf of former leaders.
    public var recovered = 0
    /// Finished after they were no longer held.
    public var stale = 0
  }

  private let queue: any TaskQueue
  private let balancer: Balancer
  private let transport: any TaskTransport
  private let options: Options
  private let logger: Logger
  private let table: Mutex<DispatchTable>
  private let sums = Mutex(Totals())
  /// Changes when a slot or a worker may have become free.
  private let changes = Broadcast(0)

  /// - Parameter balancer: chooses among the workers. Its directory must be running.
  public init(
    queue: any TaskQueue, balancer: Balancer, transport: any TaskTransport, options: Options = Options(),
    logger: Logger = Logger(label: "task-dispatcher", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    self.queue = queue
    self.balancer = balancer
    self.transport = transport
    self.options = options
    self.logger = logger
    table = Mutex(DispatchTable(slots: options.slots, maxAttempts: options.maxAttempts))
  }

  public var totals: Totals { sums.withLock { $0 } }
  public var heldCount: Int { table.withLock { $0.heldCount } }
  private var directory: ServiceDirectory { balancer.directory }

  /// Dispatches until the task is cancelled. Only one `run` may be active at a time. Tasks in progress then stay in the
  /// queue's processing lists. The next leader (or `run`) returns them to the queue when the workers have stopped
  /// working on them.
  ///
  /// - Throws: `CoordinationError.superseded` if the queue knows a later leader; `CancellationError`.
  public func run(fencingToken: Int64) async throws {
    table.withLock { $0 = DispatchTable(slots: options.slots, maxAttempts: options.maxAttempts) }
    try await takeOver(fencingToken)
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await self.dispatch(fencingToken) }
      group.addTask { try await self.sweep(fencingToken) }
      defer { group.cancelAll() }
      try await group.next()
    }
  }

  // MARK: Taking over

  /// Waits until all workers have stopped the tasks of former leaders, and then returns these tasks to the queue.
  private func takeOver(_ token: Int64) async throws {
    // A worker that has just registered may already have a task before it appears in the list.
    let newest = try await insist("the store") { try await self.directory.newestRevision() }
    let list = try await directory.list { !$0.isStale && $0.revision >= newest }
    await withTaskGroup { group in
      for worker in list.instances {
        group.addTask {
          await self.untilReleased(worker, what: "tasks from former leaders") {
            try await self.transport.fence(below: token, at: worker)
          }
        }
      }
    }
    try Task.checkCancellation()
    try await recover(token, includingOwn: true)
  }

  private func recover(_ token: Int64, includingOwn: Bool) async throws {
    let holders = try await insist { try await self.queue.holders() }
    if let later = holders.map(\.fencingToken).max(), later > token {
      throw CoordinationError.superseded(by: later)
    }
    for holder in holders where holder.fencingToken < token || includingOwn {
      let count = try await insist { try await self.queue.giveBackAll(of: holder) }
      guard count > 0 else { continue }
      sums.withLock { $0.recovered += count }
      logger.info("a former leader's task was returned to the queue", metadata: ["holder": "\(holder)"])
    }
  }

  /// A former leader that was suspended may still take a task from the queue. It cannot assign it, because workers
  /// reject its token.
  private func sweep(_ token: Int64) async throws {
    while true {
      try await Task.sleep(for: options.sweepInterval.jittered)
      try await recover(token, includingOwn: false)
    }
  }

  // MARK: Dispatching

  private func dispatch(_ token: Int64) async throws {
    try await withThrowingDiscardingTaskGroup { group in
      while true {
        // A queue may answer a cancelled request with no task, again and again.
        try Task.checkCancellation()
        let slot = try await freeSlot()
        let holder = TaskHolder(fencingToken: token, slot: slot)
        let task = try await insist {
          try await self.queue.take(for: holder, timeout: self.options.takeTimeout)
        }
        guard let task else {
          free(slot)
          continue
        }
        // Decided here, one task at a time, so that no worker gets more than it has room for.
        if let settlement = table.withLock({ $0.took(task.id, attempt: task.attempt, in: slot) }) {
          group.addTask { try await self.settle(task, slot, settlement) }
        } else if let worker = choose(for: task, slot) {
          group.addTask { try await self.handle(task, in: slot, at: worker) }
        } else {
          group.addTask { try await self.settle(task, slot, .giveBack(countsAttempt: false)) }
        }
      }
    }
  }

  /// Waits until there are a free slot and a worker with room.
  private func freeSlot() async throws -> Int {
    while true {
      let (seen, list) = (changes.version.number, directory.lists.version)
      if list.value.instances.contains(where: { hasRoom($0) }), let slot = table.withLock({ $0.reserve() }) {
        return slot
      }
      await withTaskGroup { group in
        group.addTask { _ = await self.changes.next(after: seen) }
        group.addTask { _ = await self.directory.lists.next(after: list.number) }
        // An ejection ends without a notification.
        group.addTask { try? await Task.sleep(for: self.options.takeTimeout) }
        await group.next()
        group.cancelAll()
      }
      try Task.checkCancellation()
    }
  }

  private func hasRoom(_ worker: ServiceInstance) -> Bool {
    let most = worker.metadata["slots"].flatMap { Int($0) } ?? options.tasksPerWorker
    return table.withLock { $0.load(of: worker.id) } < most
  }

  private func free(_ slot: Int) {
    table.withLock { $0.release(slot) }
    changes.publish(changes.value &+ 1)
  }

  private func handle(_ task: HeldTask, in slot: Int, at worker: ServiceInstance) async throws {
    guard let outcome = await work(task, at: worker) else {
      balancer.finish(worker, isSuccess: nil)
      throw CancellationError()
    }
    count(outcome)
    balancer.finish(worker, isSuccess: Self.verdict(on: outcome))
    if outcome != .done { try await Task.sleep(for: options.retryPause.jittered) }
    try await settle(task, slot, table.withLock { $0.ended(slot, outcome) })
  }

  /// A worker is not ejected for failed tasks, because the tasks may be the cause.
  private static func verdict(on outcome: DispatchTable.Outcome) -> Bool? {
    switch outcome {
    case .done: true
    case .failed: nil
    case .refused, .lost: false
    }
  }

  private func choose(for task: HeldTask, _ slot: Int) -> ServiceInstance? {
    guard let worker = balancer.pick(for: task.id, where: { hasRoom($0) }) else { return nil }
    table.withLock { $0.assigned(slot, to: worker.id) }
    return worker
  }

  private func count(_ outcome: DispatchTable.Outcome) {
    sums.withLock { totals in
      switch outcome {
      case .done: totals.done += 1
      case .failed: totals.failed += 1
      case .refused: totals.refused += 1
      case .lost: totals.lost += 1
      }
    }
  }

  /// Returns when the worker has certainly stopped working on the task; nil if the dispatcher is cancelled.
  private func work(_ task: HeldTask, at worker: ServiceInstance) async -> DispatchTable.Outcome? {
    let dispatched = DispatchedTask(
      id: task.id, payload: task.payload, attempt: task.attempt, fencingToken: task.holder.fencingToken)
    return await withTaskGroup(of: DispatchTable.Outcome?.self) { group in
      group.addTask {
        do {
          switch try await self.transport.perform(dispatched, at: worker) {
          case .done: return .done
          case .failed(let reason): return .failed(reason)
          case .refused: return .refused
          }
        } catch {
          guard !Task.isCancelled else { return nil }
          self.logger.warning(
            "the outcome of a task is unknown",
            metadata: ["task": "\(task.id)", "worker": "\(worker.id)", "reason": "\(error)"])
          await self.untilReleased(worker, what: "a task") {
            try await self.transport.withdraw(dispatched, from: worker)
          }
          return Task.isCancelled ? nil : .lost("\(error)")
        }
      }
      group.addTask { await self.isGone(worker) ? .lost("the worker's registration has ended") : nil }
      defer { group.cancelAll() }
      return await group.next() ?? nil
    }
  }

  /// Returns true when the worker's registration has ended, false when cancelled.
  private func isGone(_ worker: ServiceInstance) async -> Bool {
    let list = try? await directory.list { list in
      !list.isStale && list.instance(worker.id)?.incarnation != worker.incarnation
    }
    return list != nil
  }

  /// Repeats the request until the worker confirms that it has stopped, its registration has ended, or the task is
  /// cancelled.
  private func untilReleased(
    _ worker: ServiceInstance, what: String, _ ask: @escaping @Sendable () async throws -> Void
  ) async {
    await withTaskGroup { group in
      group.addTask { _ = await self.isGone(worker) }
      group.addTask {
        while !Task.isCancelled {
          do {
            return try await ask()
          } catch {
            self.logger.info(
              "a worker has not released its task yet",
              metadata: ["worker": "\(worker.id)", "of": "\(what)", "reason": "\(error)"])
          }
          // A cancelled sleep ends the loop.
          try? await Task.sleep(for: self.options.pause.jittered)
        }
      }
      await group.next()
      group.cancelAll()
    }
  }

  private func settle(_ task: HeldTask, _ slot: Int, _ settlement: DispatchTable.Settlement) async throws {
    let wasHeld: Bool
    switch settlement {
    case .complete: wasHeld = try await insist { try await self.queue.complete(task) }
    case .giveBack(let counts):
      wasHeld = try await insist { try await self.queue.giveBack(task, countsAttempt: counts) }
    case .park(let reason):
      logger.error("a task is parked", metadata: ["task": "\(task.id)", "reason": "\(reason)"])
      wasHeld = try await insist { try await self.queue.park(task, reason: reason) }
      sums.withLock { $0.parked += 1 }
    }
    if !wasHeld {
      sums.withLock { $0.stale += 1 }
      logger.warning(
        "this dispatcher no longer holds a task", metadata: ["task": "\(task.id)", "holder": "\(task.holder)"])
    }
    free(slot)
  }

  /// Repeats `body` until the queue, or the service named by `asked`, answers.
  private func insist<Result: Sendable>(
    _ asked: String = "the queue", _ body: @Sendable () async throws -> Result
  ) async throws -> Result {
    while true {
      do {
        return try await body()
      } catch {
        try Task.checkCancellation()
        logger.warning("\(asked) does not answer", metadata: ["reason": "\(error)"])
      }
      try await Task.sleep(for: options.pause.jittered)
    }
  }
}
