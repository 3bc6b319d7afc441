import Keyspace
import NodeCore
import Primitives
import Raft
import SidecarCore
import StateMachine

/// Deliberate mistakes of a sidecar, for the tests of the oracle.
enum SidecarMistake {
  /// Evicts an entry even if it has changed since it was read.
  case evictsUnguarded
  /// Answers a hit on a known lease without renewing it.
  case renewsNothing
  /// Treats every subscriber's acknowledgement as the last one.
  case settlesAlone
  /// Counts events as delivered when they are read.
  case skipsDeliveries
  /// Delivers evictions without checking whether they were cancelled.
  case deliversUnchecked
  /// Never scans for markers that the watch has missed.
  case neverScans
}

/// The sidecar in a member's process. The rules are `SidecarCore`'s; the code around them makes the same transactions,
/// reads and retries as the shell, one step at a time.
final class SimulatedSidecar {
  static let policies = [
    "c:ttl=1s,window=250ms,jitter=20,subscribers=janitor+mirror",
    "d:ttl=2s,window=1s,jitter=0,register=explicit,subscribers=janitor",
  ]
  .map { try! CachePolicy(flag: $0) }
  /// Entries of the others have no refs.
  static let cachesWithReferences: Set = ["c"]
  static let layout = StoreLayout()
  static let rules = Dictionary(uniqueKeysWithValues: policies.map { ($0.name, CacheRules(policy: $0)) })

  unowned let world: World
  let member: SimulatedMember
  /// The number of the member's process.
  let life: Int
  let store: SimulatedStore
  let mistake: SidecarMistake?
  var generator: SeededGenerator
  private(set) var journal: SidecarJournal!
  private(set) var requests: SidecarRequests!
  private(set) var evictor: SidecarEvictor!
  private var form: SidecarForm!
  /// The event half; only one sidecar of the cluster has it at a time.
  private(set) var hub: SidecarHub?
  private(set) var isOpen = false
  private var tasks: [Int: () throws -> Void] = [:]
  private var lastTask = 0
  /// Tasks that became due while the process was paused.
  private var deferred: [Int] = []

  init(in member: SimulatedMember, of world: World) {
    self.world = world
    self.member = member
    life = member.life!.number
    mistake = world.mistake
    generator = SeededGenerator(seed: world.generator.next())
    store = SimulatedStore(member, in: world)
    journal = SidecarJournal(self)
    requests = SidecarRequests(self)
    evictor = SidecarEvictor(self)
    form = SidecarForm(self)
    store.onAsk = { [unowned self] in
      after(microseconds: random(20, 200)) { [unowned self] in try world.turn(member, store.takeOutbox()) }
    }
    open()
  }

  /// Ends the sidecar with its process.
  func stop() {
    store.stop()
    tasks = [:]
    hub = nil
    journal = nil
    requests = nil
    evictor = nil
    form = nil
  }

  private func open() {
    journal.open { [unowned self] isOpen in
      guard isOpen else { return after(microseconds: 300_000) { [unowned self] in open() } }
      self.isOpen = true
      evictor.start()
      form.maintain()
    }
  }

  func startHub() {
    guard isOpen, hub == nil else { return }
    hub = SidecarHub(self)
  }

  // MARK: Time

  /// The process's own clock.
  var now: Int64 { member.time(world.now).milliseconds }
  /// Milliseconds since 1970; no simulated clock is right.
  var wallMilliseconds: Int64 { now }

  func planner(of cache: String) -> EntryPlanner {
    EntryPlanner(layout: Self.layout, policy: Self.rules[cache]!.policy, now: StoreMoment(store: now, wall: now))
  }

  func random(_ low: Int64, _ high: Int64) -> Int64 { Int64.random(in: low...high, using: &generator) }

  func after(microseconds delay: Int64, _ body: @escaping () throws -> Void) {
    lastTask += 1
    tasks[lastTask] = body
    world.schedule(.sidecar(member.id, life: life, task: lastTask), afterMicroseconds: delay)
  }

  func perform(_ task: Int) throws {
    if member.isPaused {
      deferred.append(task)
    } else {
      try tasks.removeValue(forKey: task)?()
    }
  }

  func resumed() throws {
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
    for user in 0..<CacheUsers.count { schedule(.cacheUser(user), afterMilliseconds: random(500, 1_500)) }
    for place in consumers.indices { schedule(.consumer(place, .connect), afterMilliseconds: random(100, 4_000)) }
  }

  /// Starts sidecars on some members, and the event half on one of them.
  func superviseSidecars() {
    schedule(.supervision, afterMilliseconds: random(100, 500))
    let alive = members.keys.sorted().filter { members[$0]!.life != nil }
    for id in alive where sidecars[id] == nil && sidecars.count < Self.sidecarCount {
      sidecars[id] = SimulatedSidecar(in: members[id]!, of: self)
    }
    if !sidecars.values.contains(where: { $0.hub != nil }) {
      let ready = sidecars.keys.sorted().filter { sidecars[$0]!.isOpen }
      if let id = ready.randomElement(using: &generator) { sidecars[id]!.startHub() }
    }
  }

  func endSidecar(of id: NodeID) {
    guard let sidecar = sidecars.removeValue(forKey: id) else { return }
    cacheUsers.sidecarDied(id)
    if sidecar.hub != nil { for place in consumers.indices { consumers[place].disconnected() } }
    sidecar.stop()
  }

  /// Stops all sidecars at the end of a world, which breaks their reference cycles.
  func end() { for id in sidecars.keys.sorted() { endSidecar(of: id) } }

  var hub: SidecarHub? { sidecars.values.lazy.compactMap(\.hub).first { $0.isLoaded } }
}
