import CacheSidecar
import EmbeddedStore
import HostSupport
import Keyspace
import Logging
import NIOEmbedded
import NodeCore
import Primitives
import Raft
import SidecarCore
import StateMachine

/// Deliberate mistakes between a sidecar and its surroundings, for the tests of the oracle.
enum SidecarMistake {
  /// Evicts an entry even if it has changed since it was read.
  case evictsUnguarded
  /// Answers a hit on a known lease without renewing it.
  case renewsNothing
  /// Does not wait for one of the subscribers that a policy names.
  case settlesAlone
  /// Acknowledges events instead of delivering them.
  case skipsDeliveries
  /// Delivers evictions again without checking whether they are still due.
  case deliversUnchecked
  /// Does not learn that markers have ended.
  case missesDeletions
  /// Has a wall clock that stands still whenever the lease clock does.
  case pausesWallClock
  /// Calls a server without asking the store whether the deletion is still due.
  case callsUnchecked
}

/// The sidecar that ships, in a member's process. Only its clock, its threads and its sockets are simulated.
final class SimulatedSidecar: @unchecked Sendable {
  static let policies = [
    "c:ttl=1s,window=250ms,jitter=20,subscribers=janitor+mirror",
    "d:ttl=2s,window=1s,jitter=0,register=explicit,subscribers=janitor",
  ]
  .map { try! CachePolicy(flag: $0) }
  static let layout = StoreLayout()
  /// More than any step needs.
  private static let maxJobsAtOnce = 100_000

  unowned let world: World
  let member: SimulatedMember
  /// The number of the member's process.
  let life: Int
  private(set) var node: SimulatedNode!
  /// Nil until it has read the store.
  private(set) var product: Sidecar?
  private(set) var isStopped = false
  private var generator: SeededGenerator
  private let tasks = SimulatedTasks()
  private let loop = EmbeddedEventLoop()
  private var started: [Task<Void, Never>] = []
  private var sleepers: [Int: CheckedContinuation<Void, any Error>] = [:]
  private var steps: [Int: () throws -> Void] = [:]
  private var lastNumber = 0
  /// Time that only this process's clocks have counted, as after a suspend.
  var suspendedMilliseconds: Int64 = 0
  private(set) lazy var gate = IdleGate { [unowned self] in member.life?.machine.cluster.members.count == 1 }
  private var isAwake = false
  /// Steps that became due while the process was paused.
  private var deferred: [Int] = []
  /// When the last pause of the process has ended.
  private(set) var resumedAt: Int64 = 0

  init(in member: SimulatedMember, of world: World) {
    self.world = world
    self.member = member
    life = member.life!.number
    generator = SeededGenerator(seed: world.generator.next())
    node = SimulatedNode(self)
    start { await self.run() }
    upgrade()
  }

  private func run() async {
    var setup = Sidecar.Setup(policies: world.policies)
    if world.countsDowntime { setup.downtime = Downtime { [unowned self] in await advanceClock($0) } }
    if world.mistake == .settlesAlone {
      setup.policies[0] = try! setup.policies[0].overlaid(by: ["subscribers": "janitor"])
    }
    (setup.clock, setup.candidate) = (clock, "m\(member.id)")
    setup.hearer = Hearer(stringLiteral: "m\(member.id)")
    var logger = Logger(label: "m\(member.id)")
    logger.logLevel = world.trace.isOn ? .info : .critical
    do {
      let store = NodeStore(node: node, eventLoop: loop, clock: clock)
      let sidecar = try await Sidecar.open(setup, on: store, logger: logger) { _ in try await sleep(500) }
      product = sidecar
      async let serving: Void = sidecar.hub.run()
      await sidecar.run()
      await serving
    } catch {
      if !isStopped { world.oracle.violate("the sidecar of member \(member.id) does not start: \(error)") }
    }
  }

  /// Ends the time of pairs. The sidecars then convert those that are stored.
  private func upgrade() {
    guard (1..<Int64.max).contains(world.singlesFrom) else { return }
    guard !member.life!.machine.isLasting(Self.layout.allRecords) else { return }
    after(microseconds: 1_000_000) { [self] in upgrade() }
    guard world.now >= world.singlesFrom else { return }
    let mark = TransactionRequest(success: [.put(PutRequest(SimulatedNode.upgradeKey, Bytes()))])
    wake { node.propose([.lastingKeys(below: Self.layout.allRecords), .transaction(mark)]) { _ in } }
  }

  /// Ends the sidecar with its process. Nothing that its tasks still do reaches the world.
  func stop() {
    isStopped = true
    tasks.enter {
      for task in started { task.cancel() }
      for number in sleepers.keys.sorted() {
        sleepers.removeValue(forKey: number)?.resume(throwing: CancellationError())
      }
      node.stop()
    }
    runJobs()
    tasks.enter { (started, steps, product) = ([], [:], nil) }
    runJobs()
  }

  // MARK: Tasks

  func start(_ body: @escaping @Sendable () async -> Void) { wake { started.append(Task(operation: body)) } }

  /// Calls `body`, and runs the tasks that it resumes a moment later.
  func wake(_ body: () -> Void) {
    tasks.enter(body)
    if isAwake || isStopped { return }
    isAwake = true
    after(microseconds: random(20, 200)) { [self] in
      runJobs()
      (isAwake, node.oldestReadAt) = (false, nil)
      let events = node.takeOutbox()
      if !events.isEmpty { try world.turn(member, events) }
    }
  }

  private func runJobs() {
    for _ in 0..<Self.maxJobsAtOnce {
      tasks.enter { loop.run() }
      guard tasks.hasJobs else { return }
      tasks.runJob(generator.next())
    }
    world.oracle.violate("the sidecar of member \(member.id) never waits")
  }

  // MARK: Time

  /// No simulated clock is right.
  var clock: SidecarClock {
    let now: @Sendable () -> Int64 = { [unowned self] in member.time(world.now).milliseconds + suspendedMilliseconds }
    var clock = SidecarClock(monotonicMilliseconds: now) { [unowned self] in
      if world.mistake == .pausesWallClock { return node.leaseClock.milliseconds }
      return world.engine?.wallMilliseconds(of: member.id, at: world.now) ?? now()
    }
    clock.sleep = { [unowned self] in try await sleep($0) }
    (clock.pause, clock.gate) = (clock.sleep, gate)
    clock.random = { [unowned self] in generator.next() }
    return clock
  }

  private func advanceClock(_ milliseconds: Int64) async {
    await withCheckedContinuation { done in
      after(microseconds: 0) { [self] in
        try world.turn(member, [.advanceClock(milliseconds: milliseconds)])
        wake { done.resume() }
      }
    }
  }

  func sleep(_ milliseconds: Int64) async throws {
    if isStopped || Task.isCancelled { throw CancellationError() }
    let number = lastNumber + 1
    after(microseconds: milliseconds * 1_000) { [self] in
      if let sleeper = sleepers.removeValue(forKey: number) { wake { sleeper.resume() } }
    }
    try await withTaskCancellationHandler {
      try await withCheckedThrowingContinuation { sleepers[number] = $0 }
    } onCancel: {
      sleepers.removeValue(forKey: number)?.resume(throwing: CancellationError())
    }
  }

  func random(_ low: Int64, _ high: Int64) -> Int64 { Int64.random(in: low...high, using: &generator) }

  func after(microseconds delay: Int64, _ body: @escaping () throws -> Void) {
    lastNumber += 1
    steps[lastNumber] = body
    world.schedule(.sidecar(member.id, life: life, task: lastNumber), afterMicroseconds: delay)
  }

  func perform(_ task: Int) throws {
    if member.isPaused {
      deferred.append(task)
    } else {
      try steps.removeValue(forKey: task)?()
    }
  }

  func resumed() throws {
    resumedAt = world.now
    let due = deferred
    deferred = []
    for task in due { try perform(task) }
  }
}

extension World {
  static let sidecarCount = 2

  func scheduleSidecars() {
    guard hasSidecars else { return }
    schedule(.supervision, afterMilliseconds: random(10, 300))
    guard engine == nil else { return schedule(.engine, afterMilliseconds: 500) }
    for user in 0..<CacheUsers.count { schedule(.cacheUser(user), afterMilliseconds: random(500, 1_500)) }
    for place in consumers.indices { schedule(.consumer(place, .connect), afterMilliseconds: random(100, 4_000)) }
  }

  /// Starts sidecars on some members.
  func superviseSidecars() {
    schedule(.supervision, afterMilliseconds: random(100, 500))
    let alive = members.keys.sorted().filter { members[$0]!.life != nil }
    for id in alive where sidecars[id] == nil && sidecars.count < Self.sidecarCount {
      sidecars[id] = SimulatedSidecar(in: members[id]!, of: self)
    }
    callback?.supervise()
  }

  func endSidecar(of id: NodeID) {
    guard let sidecar = sidecars.removeValue(forKey: id) else { return }
    cacheUsers.sidecarDied(id)
    for place in consumers.indices where consumers[place].connection?.sidecar === sidecar {
      consumers[place].disconnected()
    }
    sidecar.stop()
  }

  /// Stops all sidecars at the end of a world, which breaks their reference cycles.
  func end() { for id in sidecars.keys.sorted() { endSidecar(of: id) } }

  /// One of the sidecars that take requests.
  func anySidecar() -> SimulatedSidecar? {
    sidecars.keys.sorted().map { sidecars[$0]! }.filter { $0.product != nil }.randomElement(using: &generator)
  }

  /// A third of the worlds has only pairs, a third only single records, and a third changes while it runs.
  static func singlesFrom(_ seed: UInt64, _ mistake: SidecarMistake?) -> Int64 {
    // Only pairs depend on a watch.
    if mistake == .missesDeletions { return .max }
    // The worlds with sidecars have even seeds.
    switch seed / 2 % 3 {
    case 0: return .max
    case 1: return 0
    default: return Int64(seed / 6 % 18 + 1) * 1_000 * millisecond
    }
  }
}
