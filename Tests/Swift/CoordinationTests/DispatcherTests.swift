import Coordination
import EtcdClient
import Synchronization
import Testing

/// Workers in this process with their tasks. Records which worker has which task, and whether a task ever ran twice at
/// once.
private final class Workshop: TaskTransport {
  struct State {
    var working: [String: String] = [:]
    var done: [String: Int] = [:]
    var starts: [String: Int] = [:]
    var overlaps: [String] = []
    var fences: [String: Int64] = [:]
    var refusedTokens = 0
    /// Workers that accept tasks and never answer.
    var silent: Set<String> = []
    var withdrawn = 0
  }

  private struct Lost: Error {}
  private let content = Mutex(State())
  private let behaviour: @Sendable (DispatchedTask, String) -> TaskOutcome
  var state: State { content.withLock { $0 } }

  init(_ behaviour: @escaping @Sendable (DispatchedTask, String) -> TaskOutcome = { _, _ in .done }) {
    self.behaviour = behaviour
  }

  func speak() { content.withLock { $0.silent = [] } }
  func silence(_ worker: String) { content.withLock { _ = $0.silent.insert(worker) } }
  /// The worker's process ends, and its tasks with it.
  func die(_ worker: String) {
    content.withLock { state in state.working = state.working.filter { $0.value != worker } }
  }

  func perform(_ task: DispatchedTask, at worker: ServiceInstance) async throws -> TaskOutcome {
    let isSilent = try content.withLock { state in
      guard task.fencingToken >= state.fences[worker.id] ?? 0 else {
        state.refusedTokens += 1
        throw Lost()
      }
      state.fences[worker.id] = task.fencingToken
      if let other = state.working[task.id] { state.overlaps.append("\(task.id): \(other), \(worker.id)") }
      state.working[task.id] = worker.id
      state.starts[task.id, default: 0] += 1
      return state.silent.contains(worker.id)
    }
    if isSilent { try await Task.sleep(for: .seconds(600)) }
    try await Task.sleep(for: .milliseconds(Int.random(in: 1...5)))
    let outcome = behaviour(task, worker.id)
    content.withLock { state in
      state.working[task.id] = nil
      if outcome == .done { state.done[task.id, default: 0] += 1 }
    }
    return outcome
  }

  func withdraw(_ task: DispatchedTask, from worker: ServiceInstance) async throws {
    content.withLock { state in
      if state.working[task.id] == worker.id { state.working[task.id] = nil }
      state.withdrawn += 1
    }
  }

  func fence(below token: Int64, at worker: ServiceInstance) async throws {
    content.withLock { state in
      state.fences[worker.id] = max(token, state.fences[worker.id] ?? 0)
      state.working = state.working.filter { $0.value != worker.id }
    }
  }
}

@Suite("Coordination: dispatch") struct DispatcherTests {
  private static var options: TaskDispatcher.Options {
    var options = TaskDispatcher.Options()
    options.takeTimeout = .milliseconds(200)
    options.sweepInterval = .milliseconds(300)
    options.pause = .milliseconds(20)
    options.retryPause = .milliseconds(5)
    options.maxAttempts = 3
    return options
  }

  /// A directory of running workers `w0…`, each registered by a task that can be cancelled.
  private func withWorkers(
    _ count: Int, _ body: (ServiceDirectory, [Task<Void, any Error>]) async throws -> Void
  ) async throws {
    let (server, configuration) = try await soleServer(Program.installed[0])
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let directory = ServiceDirectory(service: "w", client: client)
      // A long TTL, so that only the test ends the registrations.
      var options = ServiceRegistration.Options()
      options.ttl = .seconds(30)
      let registrations = (0..<count).map { number in
        let registration = ServiceRegistration(
          ServiceInstance(id: "w\(number)", address: "x:1"), of: "w", client: client, options: options)
        return Task { try await registration.run() }
      }
      defer { for registration in registrations { registration.cancel() } }
      try await withRunning([{ try await directory.run() }]) {
        try await directory.list { $0.instances.count == count }
        try await body(directory, registrations)
      }
    }
  }

  @Test("Every task is done once, and the work is shared evenly", .timeLimit(.minutes(10)))
  func plain() async throws {
    try await withWorkers(3) { directory, _ in
      let (queue, shop) = (InMemoryTaskQueue(), Workshop())
      for number in 0..<200 { queue.add(id: "t\(number)") }
      let dispatcher = TaskDispatcher(
        queue: queue, balancer: Balancer(directory, strategy: .leastOutstanding), transport: shop, options: Self.options
      )
      try await withRunning([{ try await dispatcher.run(fencingToken: 1) }]) {
        try await waitUntil("all are done") { shop.state.done.count == 200 && queue.heldCount == 0 }
        #expect(shop.state.done.values.allSatisfy { $0 == 1 } && shop.state.overlaps == [])
        queue.add(id: "late")
        try await waitUntil("one that comes later is done") { shop.state.done["late"] == 1 }
        try await waitUntil("it is counted") { dispatcher.totals.done == 201 }
        #expect(dispatcher.totals.parked == 0)
      }
    }
  }

  @Test(
    "Failed tasks are repeated and finally parked; a refusal does not count as an attempt", .timeLimit(.minutes(10)))
  func poison() async throws {
    try await withWorkers(2) { directory, _ in
      let queue = InMemoryTaskQueue()
      let refusals = Mutex(0)
      let shop = Workshop { task, _ in
        if task.id == "poison" { return .failed("boom") }
        if task.id == "twice", task.attempt < 3 { return .failed("not yet") }
        if task.id == "shy" {
          let count = refusals.withLock { count in
            count += 1
            return count
          }
          return count <= 6 ? .refused : .done
        }
        return .done
      }
      for id in ["poison", "twice", "shy", "plain"] { queue.add(id: id) }
      let dispatcher = TaskDispatcher(
        queue: queue, balancer: Balancer(directory, ejection: EjectionPolicy(failures: 0)), transport: shop,
        options: Self.options)
      try await withRunning([{ try await dispatcher.run(fencingToken: 1) }]) {
        try await waitUntil("the rest is done") { shop.state.done.count == 3 && !queue.parked.isEmpty }
        #expect(queue.parked.map(\.id) == ["poison"] && queue.parked[0].reason == "attempt 3 of 3: boom")
        #expect(shop.state.starts["poison"] == 3 && shop.state.starts["twice"] == 3 && shop.state.starts["shy"] == 7)
      }
    }
  }

  @Test(
    "Tasks of a killed worker are repeated once its registration has ended",
    .timeLimit(.minutes(10)))
  func workerDeath() async throws {
    try await withWorkers(2) { directory, registrations in
      let (queue, shop) = (InMemoryTaskQueue(), Workshop())
      shop.silence("w0")
      for number in 0..<40 { queue.add(id: "t\(number)") }
      let dispatcher = TaskDispatcher(
        queue: queue, balancer: Balancer(directory, strategy: .roundRobin), transport: shop, options: Self.options)
      try await withRunning([{ try await dispatcher.run(fencingToken: 1) }]) {
        try await waitUntil("the other is through with the rest") {
          shop.state.done.count == 36 && shop.state.working.count == 4
        }
        #expect(Set(shop.state.working.values) == ["w0"])
        shop.die("w0")
        registrations[0].cancel()
        try await waitUntil("all are done") { shop.state.done.count == 40 }
        #expect(shop.state.overlaps == [] && shop.state.done.values.allSatisfy { $0 == 1 })
        try await waitUntil("the lost ones are counted") { dispatcher.totals.lost == 4 }
      }
    }
  }

  @Test(
    "After the leader is killed, the next one completes all tasks",
    .timeLimit(.minutes(10)))
  func leaderDeath() async throws {
    try await withWorkers(2) { directory, _ in
      let (queue, shop) = (InMemoryTaskQueue(), Workshop())
      for number in 0..<30 { queue.add(id: "t\(number)") }
      shop.silence("w0")
      shop.silence("w1")
      func dispatcher() -> TaskDispatcher {
        TaskDispatcher(queue: queue, balancer: Balancer(directory), transport: shop, options: Self.options)
      }
      let first = dispatcher()
      let leading = Task { try await first.run(fencingToken: 5) }
      try await waitUntil("the first leader's tasks are with workers") { shop.state.working.count == 8 }
      leading.cancel()
      _ = await leading.result
      shop.speak()
      let second = dispatcher()
      try await withRunning([{ try await second.run(fencingToken: 9) }]) {
        try await waitUntil("all are done") { shop.state.done.count == 30 && queue.heldCount == 0 }
        #expect(shop.state.overlaps == [] && second.totals.recovered >= 8)
        // The first dispatcher continues once more and takes a task that the second one does not know of.
        queue.add(id: "stolen")
        let stolen = try await queue.take(for: TaskHolder(fencingToken: 5, slot: 0), timeout: .zero)
        if stolen != nil {
          try await waitUntil("it is found") { shop.state.done["stolen"] == 1 }
          #expect(try await queue.complete(stolen!) == false)
        }
        await #expect(throws: CoordinationError.superseded(by: 9)) { try await first.run(fencingToken: 5) }
      }
    }
  }

  @Test(
    "A worker unknown to the next leader releases its task before another gets it",
    .timeLimit(.minutes(10)))
  func unknownWorker() async throws {
    let store = LaggingStore()
    store.put("/services/w/w0", "x:1")
    try await store.withClient { client in
      // Only the watch reports changes, and it is interrupted.
      var options = FollowOptions()
      options.pulse = .seconds(600)
      options.retry = .seconds(600)
      let directory = ServiceDirectory(service: "w", client: client, options: options)
      try await withRunning([{ try await directory.run() }]) {
        try await directory.list { $0.instances.count == 1 }
        store.put("/services/w/w1", "x:2")
        let (queue, shop) = (InMemoryTaskQueue(), Workshop())
        queue.add(id: "t")
        _ = try #require(try await queue.take(for: TaskHolder(fencingToken: 5, slot: 0), timeout: .zero))
        shop.silence("w1")
        let task = DispatchedTask(id: "t", payload: [], attempt: 1, fencingToken: 5)
        let work = Task { try await shop.perform(task, at: ServiceInstance(id: "w1", address: "x:2")) }
        defer { work.cancel() }
        try await waitUntil("the former leader's task is with the new worker") { shop.state.working["t"] == "w1" }
        shop.speak()
        let dispatcher = TaskDispatcher(
          queue: queue, balancer: Balancer(directory), transport: shop, options: Self.options)
        try await withRunning([{ try await dispatcher.run(fencingToken: 9) }]) {
          try await waitUntil("it is done") { shop.state.done["t"] == 1 }
          #expect(shop.state.overlaps == [])
        }
      }
    }
  }

  @Test("Names of task holders decode to their parts, and the queue follows its rules", .timeLimit(.minutes(10)))
  func queue() async throws {
    #expect(TaskHolder("12-3") == TaskHolder(fencingToken: 12, slot: 3))
    for text in ["", "1", "a-1", "0-1", "1--1", "1-2-3", "-1-2"] { #expect(TaskHolder(text) == nil, "\(text)") }
    let queue = InMemoryTaskQueue()
    let holder = TaskHolder(fencingToken: 1, slot: 0)
    #expect(try await queue.take(for: holder, timeout: .milliseconds(20)) == nil)
    queue.add(id: "a", payload: [1])
    let first = try #require(try await queue.take(for: holder, timeout: .seconds(5)))
    #expect(first.attempt == 1)
    #expect(try await queue.take(for: holder, timeout: .zero) == first, "an answer that was lost is had again")
    #expect(try await queue.giveBack(first, countsAttempt: true))
    #expect(try await queue.giveBack(first, countsAttempt: true) == false)
    let second = try #require(try await queue.take(for: holder, timeout: .zero))
    #expect(second.attempt == 2)
    #expect(try await queue.giveBackAll(of: holder) == 1)
    #expect(try await queue.complete(second) == false && queue.waitingCount == 1)
    let third = try #require(try await queue.take(for: holder, timeout: .zero))
    #expect(try await queue.park(third, reason: "tried too often") && third.attempt == 3)
    queue.add(id: "a")
    #expect(try await queue.take(for: holder, timeout: .zero)?.attempt == 1, "what was parked begins anew")
  }
}
