import CoordinationCore
import Primitives

/// A `CommandGuard` with processes that exist only as a list, on a clock of milliseconds.
struct GuardWorld {
  struct Delivery: Equatable {
    var signal: Signal
    var id: Int32
  }

  static let command: Int32 = 2
  private static let guardID: Int32 = 1

  private var core: CommandGuard
  private var lastID = guardID
  private(set) var now = MonotonicTime(nanoseconds: 0)
  private(set) var processes: [Descendants.Process] = []
  private(set) var notices: [CommandGuard.Notice] = []
  private(set) var exitCode: Int32?
  /// The signals from the guard, except SIGKILL.
  var deliveries: [Delivery] = []
  private(set) var firstKill: MonotonicTime?

  init(_ purpose: CommandGuard.Purpose, ignoring ignored: Set<Signal> = []) {
    core = CommandGuard(purpose, ignoring: ignored)
  }

  /// A world whose command runs without a deadline.
  static func running(_ purpose: CommandGuard.Purpose, ignoring ignored: Set<Signal> = []) -> GuardWorld {
    var world = GuardWorld(purpose, ignoring: ignored)
    world.handle(.order(.free))
    world.pass(milliseconds: 1)
    return world
  }

  func signals(of id: Int32) -> [Signal] { deliveries.filter { $0.id == id }.map(\.signal) }

  @discardableResult mutating func fork(
    _ name: String = "tool", from parent: Int32 = command, _ change: (inout Descendants.Process) -> Void = { _ in }
  ) -> Int32 {
    lastID += 1
    var process = Descendants.Process(id: lastID, parent: parent, name: name)
    process.startedBy = now
    change(&process)
    processes.append(process)
    return lastID
  }

  mutating func end(_ id: Int32, code: Int32 = 0) {
    let wasChild = processes.contains { $0.id == id && $0.parent == Self.guardID }
    processes.removeAll { $0.id == id }
    for index in processes.indices where processes[index].parent == id { processes[index].parent = Self.guardID }
    if wasChild { handle(id == Self.command ? .commandEnded(code: code) : .orphanEnded) }
  }

  /// A signal from an unknown sender, which the wrapper, the guard or the witness sees.
  mutating func send(_ signal: Signal, seenBy sightings: [SignalReach]) {
    for reach in sightings { handle(reach == .wrapper ? .order(.signal(signal)) : .signal(signal, reach)) }
  }

  /// The command dies with the guard, and the witness takes over.
  mutating func killGuard() {
    let handover = core.handover(at: now)
    processes.removeAll { $0.id == Self.command }
    for index in processes.indices where processes[index].parent == Self.command {
      processes[index].parent = Self.guardID
    }
    core = CommandGuard(.lock, ignoring: [])
    handle(.takeover(handover, code: Signal.kill.exitCode))
  }

  mutating func pass(milliseconds: Int64) {
    let end = now.advanced(byMilliseconds: milliseconds)
    while exitCode == nil, core.nextDeadline <= end {
      now = max(now, core.nextDeadline)
      handle(.deadline(Descendants(processes)))
    }
    if exitCode == nil { now = end }
  }

  mutating func handle(_ event: CommandGuard.Event) {
    var actions: [CommandGuard.Action] = []
    core.handle(event, at: now, &actions)
    for action in actions {
      switch action {
      case .start: handle(.commandStarted(id: fork("sh", from: Self.guardID)))
      case .send(.kill, let process, _):
        firstKill = firstKill ?? now
        end(process.id, code: Signal.kill.exitCode)
      case .send(let signal, let process, _): deliveries.append(Delivery(signal: signal, id: process.id))
      case .say(let notice): notices.append(notice)
      case .exit(let code): exitCode = code
      }
    }
  }
}
