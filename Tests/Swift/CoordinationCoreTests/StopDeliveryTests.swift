import CoordinationCore
import Primitives
import Testing

@Suite("A request to stop always arrives")
struct StopDeliveryTests {
  private static let subsets: [[SignalReach]] = [
    [.wrapper], [.group], [.everyone], [.wrapper, .group], [.wrapper, .everyone], [.group, .everyone],
    [.wrapper, .group, .everyone],
  ]

  private let command = GuardWorld.command

  @Test("Whichever of our processes see a request, all processes get it from the guard once", arguments: subsets)
  func everySubset(sightings: [SignalReach]) {
    for signal in Signal.requests {
      var world = GuardWorld.running(.server)
      world.fork()
      world.fork { $0.isInGroup = false }
      world.send(signal, seenBy: sightings)
      for milliseconds: Int64 in [signal == .interrupt ? 60_000 : 8_000, 100_000] {
        world.pass(milliseconds: milliseconds)
        #expect(world.processes.map { world.signals(of: $0.id) } == [[signal], [signal], [signal]])
      }
    }
  }

  @Test("SIGHUP reaches the command, and its tool if the command dies of it", arguments: subsets)
  func hangup(sightings: [SignalReach]) {
    var world = GuardWorld.running(.server)
    let tool = world.fork()
    world.send(.hangup, seenBy: sightings)
    world.pass(milliseconds: 8_000)
    #expect(world.deliveries.map(\.id) == [command])
    world.end(command, code: Signal.hangup.exitCode)
    world.pass(milliseconds: 1)
    #expect(world.signals(of: tool) == [.hangup])
  }

  @Test("A sender that repeats its signal does not put it off", arguments: subsets)
  func repeatingSender(sightings: [SignalReach]) {
    var world = GuardWorld.running(.server)
    for _ in 1...81 {
      world.send(.terminate, seenBy: sightings)
      world.pass(milliseconds: 100)
    }
    #expect(world.signals(of: command).contains(.terminate))
  }

  @Test("The more a signal looks like one to the group, the longer the command may clean up")
  func patience() {
    let rows: [(signals: [Signal], sightings: [SignalReach], milliseconds: Int64)] = [
      ([.terminate], [.wrapper, .everyone], 200), ([.terminate], [.wrapper, .group, .everyone], 2_000),
      ([.terminate], [.wrapper, .group], 8_000), ([.interrupt], [.wrapper, .group], 60_000),
      ([.terminate, .resume], [.wrapper, .group], 60_000),
    ]
    for row in rows {
      var world = GuardWorld.running(.lock)
      for signal in row.signals { world.send(signal, seenBy: row.sightings) }
      world.pass(milliseconds: row.milliseconds - 1)
      #expect(world.deliveries.isEmpty)
      world.pass(milliseconds: 1)
      #expect(world.signals(of: command) == [row.signals[0]])
    }
  }

  @Test("The tool of a script that has died of the signal has a minute for its clean-up")
  func deadScript() {
    var world = GuardWorld.running(.lock)
    let tool = world.fork()
    world.send(.terminate, seenBy: [.wrapper, .group])
    world.end(command, code: 143)
    world.pass(milliseconds: 59_999)
    #expect(world.deliveries.isEmpty)
    world.pass(milliseconds: 1)
    #expect(world.signals(of: tool) == [.terminate])
  }

  @Test("A process that began after the signal gets it only when the command has ended")
  func youngerProcess() {
    var world = GuardWorld.running(.lock)
    world.send(.terminate, seenBy: [.wrapper, .group])
    world.pass(milliseconds: 10)
    let younger = world.fork()
    world.pass(milliseconds: 20_000)
    #expect(world.deliveries.map(\.id) == [command])
    world.end(command, code: 143)
    world.pass(milliseconds: 1)
    #expect(world.deliveries.map(\.id) == [command, younger])
  }

  @Test("The probe spares all processes a second request, except a sudo that was running", arguments: [true, false])
  func probeAndSudo(scriptDies: Bool) {
    var world = GuardWorld.running(.lock)
    world.fork()
    let sudo = world.fork("sudo")
    world.fork(from: sudo) { $0.isForeign = true }
    for signal in [Signal.terminate, .resume] { world.send(signal, seenBy: [.wrapper, .group]) }
    world.handle(.signalOfProbe(.terminate))
    world.pass(milliseconds: 10)
    world.fork("sudo")
    if scriptDies { world.end(command, code: 143) }
    world.pass(milliseconds: 59_989)
    #expect(world.deliveries.isEmpty)
    world.pass(milliseconds: 100_000)
    #expect(world.deliveries == [GuardWorld.Delivery(signal: .terminate, id: sudo)])
  }

  @Test("A hidden process gets the request when the guard learns of it")
  func hiddenProcess() {
    var world = GuardWorld.running(.job)
    world.handle(.order(.stop(graceMilliseconds: 10_000)))
    world.pass(milliseconds: 1)
    let hidden = world.fork { $0.isHidden = true }
    world.end(command, code: 143)
    world.pass(milliseconds: 5_000)
    #expect(world.signals(of: hidden) == [.terminate])
  }

  @Test("After a kill of the guard, a tool has one request and the rest of the lease", arguments: [Int64(0), 50, 500])
  func takeover(pauseMilliseconds: Int64) {
    var world = GuardWorld.running(.lock)
    let tool = world.fork { $0.isInGroup = false }
    let end = world.now.advanced(byMilliseconds: 4_000)
    world.handle(.order(.until(stop: end, kill: end)))
    world.send(.terminate, seenBy: [.wrapper, .group])
    world.end(command, code: 143)
    world.pass(milliseconds: pauseMilliseconds)
    world.killGuard()
    world.pass(milliseconds: 5_000)
    #expect(world.signals(of: tool) == [.terminate])
    #expect(world.firstKill == end)
    #expect(world.exitCode == Signal.kill.exitCode)
  }
}
