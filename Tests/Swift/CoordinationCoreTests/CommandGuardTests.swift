import CoordinationCore
import Primitives
import ShortForm
import Testing

@Suite("The guard of a command")
struct CommandGuardTests {
  private let command = GuardWorld.command

  @Test("After a stop, a tool has the whole time although its shell has died")
  func wholeTime() {
    var world = GuardWorld.running(.job)
    let tool = world.fork()
    world.handle(.order(.stop(graceMilliseconds: 10_000)))
    world.pass(milliseconds: 1)
    world.end(command, code: 143)
    world.pass(milliseconds: 9_998)
    #expect(world.signals(of: tool) == [.terminate])
    #expect(world.firstKill == nil)
    world.pass(milliseconds: 1)
    #expect(world.processes.isEmpty)
    #expect(world.exitCode == CommandGuard.stoppedCode)
  }

  @Test("After a failure, a lock waits five minutes for the command's session, and kills nothing")
  func leftovers() {
    var world = GuardWorld.running(.lock)
    world.fork("upload")
    world.fork("daemon") { $0.isInSession = false }
    world.end(command, code: 1)
    world.pass(milliseconds: 299_999)
    #expect(world.exitCode == nil)
    world.pass(milliseconds: 1)
    #expect(world.exitCode == 1)
    #expect(world.processes.count == 2)
    let upload = world.processes.filter { $0.name == "upload" }
    #expect(world.notices == [.waiting(for: upload, milliseconds: 299_500), .leaving(upload)])
  }

  @Test("After Ctrl-C, a job that ignores it is killed five minutes after the command, or soon after another Ctrl-C")
  func ignoredInterrupt() {
    for (presses, milliseconds) in [(1, Int64(300_000)), (2, 10_000)] {
      var world = GuardWorld.running(.lock)
      world.fork()
      for _ in 1...presses {
        world.handle(.signal(.interrupt, .group, isProven: true))
        world.end(command, code: 130)
        world.handle(.order(.signal(.interrupt)))
        world.pass(milliseconds: 1_000)
      }
      world.pass(milliseconds: milliseconds - 1_000)
      #expect(world.firstKill == nil)
      world.pass(milliseconds: 1_000)
      #expect(world.exitCode == 130)
      #expect(world.deliveries.isEmpty)
    }
  }

  @Test("A cancel that comes as an order and from an outer guard is one request")
  func sameCancelTwice() {
    let orders: [GuardOrder] = [.stop(graceMilliseconds: 10_000), .signal(.terminate)]
    for orders in [orders, orders.reversed()] {
      for pause: Int64 in [0, 100, 2_000] {
        var world = GuardWorld.running(.job)
        for order in orders {
          world.handle(.order(order))
          world.pass(milliseconds: pause)
        }
        world.pass(milliseconds: 1_000)
        #expect(world.signals(of: command) == [.terminate])
      }
    }
  }

  @Test("A request leaves the processes of an inner guard and of sudo to them, and SIGKILL does not")
  func relays() {
    var world = GuardWorld.running(.job)
    let wrapper = world.fork("leasehold")
    world.fork(from: world.fork(Descendants.guardName, from: wrapper))
    let sudo = world.fork("sudo")
    world.fork(from: sudo)
    let limited = world.fork(from: world.fork("timeout"))
    world.handle(.wrapperEnded)
    world.pass(milliseconds: 10_000)
    #expect(world.deliveries.map(\.id) == [command, wrapper, sudo, limited])
    #expect(world.processes.isEmpty)
  }

  @Test("A signal that the caller ignores stops nothing")
  func ignoredSignal() {
    var world = GuardWorld.running(.job, ignoring: [.interrupt])
    let tool = world.fork()
    world.handle(.order(.signal(.interrupt)))
    world.pass(milliseconds: 3_600_000)
    #expect(world.signals(of: tool).isEmpty)
    #expect(world.processes.count == 2)
  }

  @Test(
    "In random orders of events, no process outlives its deadline, is killed before it, or gets a request twice", .long)
  func randomOrders() throws {
    var kills = 0
    var requests = 0
    for seed: UInt64 in 1...2_000 {
      var trial = GuardTrial(seed: seed)
      try trial.run()
      if trial.world.firstKill != nil { kills += 1 }
      requests += trial.checkedRequests
    }
    #expect(kills > 500)
    #expect(requests > 2_000)
  }
}

/// Random events, beside a plain account of what has been promised.
private struct GuardTrial {
  private static let never = MonotonicTime(nanoseconds: .max)

  private let seed: UInt64
  private let purpose: CommandGuard.Purpose
  private var random: SeededGenerator
  private(set) var world: GuardWorld
  private(set) var checkedRequests = 0
  private var lease = (stopAt: never, killAt: never)
  private var orderedKill = never
  private var firstRequest: MonotonicTime?
  /// SIGTERM that did not come with a request from outside.
  private var stopped: Set<Int32> = []

  init(seed: UInt64) {
    self.seed = seed
    random = SeededGenerator(seed: seed)
    purpose = CommandGuard.Purpose.allCases[Int(seed % 3)]
    world = GuardWorld.running(purpose)
  }

  private var isStopping: Bool { orderedKill != Self.never || world.now >= lease.stopAt }
  private var deadline: MonotonicTime { min(orderedKill, lease.killAt) }

  mutating func run() throws {
    for _ in 1...40 where world.exitCode == nil {
      switch draw(0...19) {
      case 0...5: fork()
      case 6, 7: endProcess()
      case 8...10: renew()
      case 11...13: try request()
      case 14: stop()
      default: try pass(draw(0...5_000))
      }
    }
    if world.exitCode == nil { stop() }
    try pass(11_000)
    try #require(world.exitCode != nil, "seed \(seed): the guard has not ended")
  }

  private mutating func draw(_ range: ClosedRange<Int64>) -> Int64 { Int64.random(in: range, using: &random) }

  private mutating func fork() {
    guard let parent = world.processes.randomElement(using: &random) else { return }
    let isInGroup = draw(0...2) > 0
    let isInSession = isInGroup || draw(0...1) > 0
    world.fork(from: parent.id) { process in
      process.isInGroup = isInGroup
      process.isInSession = isInSession
    }
  }

  private mutating func endProcess() {
    guard let process = world.processes.randomElement(using: &random) else { return }
    let codes: [Int32] = [0, 1, 130, 143]
    let code = codes[Int(draw(0...3))]
    world.end(process.id, code: code)
  }

  private mutating func renew() {
    let stopAt = world.now.advanced(byMilliseconds: draw(1...20_000))
    let killAt = stopAt.advanced(byMilliseconds: draw(0...5_000))
    if !isStopping { lease = (stopAt, killAt) }
    world.handle(.order(.until(stop: stopAt, kill: killAt)))
  }

  private mutating func stop() {
    let isDead = draw(0...2) == 0
    let grace = isDead ? 10_000 : draw(0...10_000)
    orderedKill = min(orderedKill, world.now.advanced(byMilliseconds: grace))
    world.handle(isDead ? .wrapperEnded : .order(.stop(graceMilliseconds: Int32(grace))))
  }

  /// One signal from a known sender. Its sightings come in any order, and processes end in between.
  private mutating func request() throws {
    try pass(0)
    guard world.exitCode == nil else { return }
    let signal = [Signal.interrupt, .quit, .terminate][Int(draw(0...2))]
    let reach = [SignalReach.wrapper, .group, .everyone][Int(draw(0...2))]
    var sightings = [CommandGuard.Event](repeating: .order(.signal(signal)), count: Int(draw(1...2)))
    sightings += [SignalReach.group, .everyone].filter { $0 <= reach }.map { .signal(signal, $0, isProven: true) }
    firstRequest = firstRequest ?? world.now
    for sighting in sightings.shuffled(using: &random) {
      world.handle(sighting)
      if draw(0...5) == 0 { endProcess() }
      let pause = draw(0...50)
      world.pass(milliseconds: pause)
    }
    world.pass(milliseconds: 300)
    for process in world.processes {
      let wasReached = reach == .everyone || (reach == .group && process.isInGroup)
      let count = world.signals(of: process.id).count { $0 == signal }
      // The guard's own stop takes the place of SIGTERM from outside.
      let allowed = isStopping && signal == .terminate ? [0, 1] : [wasReached ? 0 : 1]
      try #require(allowed.contains(count), "seed \(seed): process \(process.id) has got \(count) of \(signal)")
      checkedRequests += 1
    }
    world.deliveries.removeAll { $0.signal == signal }
    try pass(0)
  }

  private mutating func pass(_ milliseconds: Int64) throws {
    world.pass(milliseconds: milliseconds)
    for delivery in world.deliveries {
      let isFirst = stopped.insert(delivery.id).inserted
      try #require(isStopping && isFirst && delivery.signal == .terminate, "seed \(seed): \(delivery) has no cause")
    }
    world.deliveries = []
    let graceEnd = firstRequest?.advanced(byMilliseconds: 10_000) ?? Self.never
    let jobEnd = purpose == .job ? firstRequest?.advanced(byMilliseconds: 10_500) : nil
    let isOverdue = world.now >= min(deadline, jobEnd ?? Self.never)
    let hasEndedStop = world.exitCode != nil && (isStopping || firstRequest != nil)
    try #require(world.processes.isEmpty || !(isOverdue || hasEndedStop), "seed \(seed): a process is left")
    try #require(world.firstKill ?? Self.never >= min(deadline, graceEnd), "seed \(seed): SIGKILL came early")
  }
}
