import Synchronization

/// A queue in this process's memory, for tests and experiments.
public final class InMemoryTaskQueue: TaskQueue {
  private struct Item {
    var id: String
    var payload: [UInt8]
  }

  private struct State {
    /// The first element is taken next.
    var waiting: [Item] = []
    var held: [TaskHolder: Item] = [:]
    var holders: Set<TaskHolder> = []
    var attempts: [String: Int] = [:]
    var parked: [(item: Item, reason: String)] = []
  }

  private let state = Mutex(State())
  private let arrivals = Broadcast(0)

  public init() {}

  /// Adds a task at the end of the queue.
  public func add(id: String, payload: [UInt8] = []) {
    state.withLock { $0.waiting.append(Item(id: id, payload: payload)) }
    ring()
  }

  private func ring() { arrivals.publish(arrivals.value &+ 1) }

  public var waitingCount: Int { state.withLock { $0.waiting.count } }
  public var heldCount: Int { state.withLock { $0.held.count } }
  /// IDs of the parked tasks, and why they were parked.
  public var parked: [(id: String, reason: String)] { state.withLock { $0.parked.map { ($0.item.id, $0.reason) } } }

  public func take(for holder: TaskHolder, timeout: Duration) async throws -> HeldTask? {
    let end = ContinuousClock.now + timeout
    while true {
      let seen = arrivals.version.number
      if let task = takeNow(holder) { return task }
      let isOver = await withTaskGroup(of: Bool.self) { group in
        group.addTask { await self.arrivals.next(after: seen) == nil }
        group.addTask {
          try? await Task.sleep(until: end)
          return true
        }
        defer { group.cancelAll() }
        return await group.next() ?? true
      }
      try Task.checkCancellation()
      if isOver { return nil }
    }
  }

  private func takeNow(_ holder: TaskHolder) -> HeldTask? {
    state.withLock { state in
      state.holders.insert(holder)
      if let item = state.held[holder] { return Self.held(item, state.attempts[item.id] ?? 1, holder) }
      guard !state.waiting.isEmpty else { return nil }
      let item = state.waiting.removeFirst()
      state.held[holder] = item
      state.attempts[item.id, default: 0] += 1
      return Self.held(item, state.attempts[item.id]!, holder)
    }
  }

  private static func held(_ item: Item, _ attempt: Int, _ holder: TaskHolder) -> HeldTask {
    HeldTask(id: item.id, payload: item.payload, attempt: attempt, holder: holder)
  }

  private func withHeld(_ task: HeldTask, _ body: (inout State, Item) -> Void) -> Bool {
    let isHeld = state.withLock { state in
      guard let item = state.held[task.holder], item.id == task.id else { return false }
      state.held[task.holder] = nil
      body(&state, item)
      return true
    }
    if isHeld { ring() }
    return isHeld
  }

  public func complete(_ task: HeldTask) async throws -> Bool {
    withHeld(task) { state, item in state.attempts[item.id] = nil }
  }

  public func giveBack(_ task: HeldTask, countsAttempt: Bool) async throws -> Bool {
    withHeld(task) { state, item in
      if !countsAttempt { state.attempts[item.id, default: 1] -= 1 }
      state.waiting.insert(item, at: 0)
    }
  }

  public func park(_ task: HeldTask, reason: String) async throws -> Bool {
    withHeld(task) { state, item in
      state.attempts[item.id] = nil
      state.parked.append((item, reason))
    }
  }

  public func holders() async throws -> [TaskHolder] { state.withLock { Array($0.holders) } }

  public func giveBackAll(of holder: TaskHolder) async throws -> Int {
    let count = state.withLock { state in
      state.holders.remove(holder)
      guard let item = state.held.removeValue(forKey: holder) else { return 0 }
      state.waiting.insert(item, at: 0)
      return 1
    }
    if count > 0 { ring() }
    return count
  }
}
