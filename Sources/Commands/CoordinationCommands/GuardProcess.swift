import CLinux
import CommandSupport
import CoordinationCore
import Glibc
import Primitives

/// The process between a wrapper, such as `leasehold lock`, and its command. It carries out the actions of a
/// `CommandGuard`, so the command ends in time even if the wrapper is suspended or killed. Its parent is the
/// `GuardWitness`.
///
/// It has one thread. So when it learns that a signal to the group has ended the command, its own handler has run.
package struct GuardProcess {
  /// The first argument: `guard PURPOSE DESCRIPTOR,… KILL-AFTER NAME=VALUE… -- COMMAND…`. The first descriptor has the
  /// orders, and the others are for the command. The time is in milliseconds. A name without a value is unset.
  static let word = "guard"
  private static let maxOrderBytes = 4_096
  private static let probeIntervalMilliseconds: Int32 = 1_000

  private let commandWords = Invocation.wrappedWords
  private let timer: Int32
  private var core: CommandGuard
  /// Nil when the wrapper has ended.
  private var orders: Int32?
  private var partialOrder: [UInt8] = []
  private var witness: GuardWitness
  private var command: pid_t?
  /// Children that /proc may hide, with their names.
  private var knownChildren: [pid_t: String] = [:]
  /// Messages wait until standard error takes them, because a full pipe must not hold up a deadline.
  private var messages: [String] = []

  static var systemFailure: CommandFailure {
    CommandFailure("cannot guard a command: \(String(cString: strerror(errno)))")
  }

  /// Returns only if this process is not a guard. Call it before the first thread starts.
  package static func runIfNamed() {
    // A failure to read the arguments is reported when they are parsed.
    guard let words = try? Invocation.arguments().dropFirst(), words.first == word else { return }
    do {
      var process = try GuardProcess(Array(words.dropFirst().prefix { $0 != "--" }))
      while true { process.turn() }
    } catch {
      error.exit()
    }
  }

  private init(_ words: [String]) throws(CommandFailure) {
    let descriptors = words.dropFirst().first?.split(separator: ",").compactMap { Int32($0) } ?? []
    guard let orders = descriptors.first, let purpose = CommandGuard.Purpose(rawValue: words[0]),
      let killAfter = words.dropFirst(2).first.flatMap({ Int32($0) }),
      fcntl(orders, F_SETFD, FD_CLOEXEC) == 0, !Invocation.wrappedWords.isEmpty
    else { throw CommandFailure("only `leasehold lock` and its like start a guard", code: .usage) }
    self.orders = orders
    _ = fcntl(orders, F_SETFL, O_NONBLOCK)
    for descriptor in try InheritedDescriptors.list() where !descriptors.contains(descriptor) { close(descriptor) }
    for variable in words.dropFirst(3) { putenv(strdup(variable)) }
    let ignored: Set<Signal> = Set(SignalPipe.stopping.filter(Invocation.ignores).map(Signal.init))
    core = CommandGuard(purpose, ignoring: ignored, killAfterMilliseconds: killAfter)
    leasehold_signal_at_parent_death(0)
    leasehold_name_thread(Descendants.guardName)
    // If `pkill -f NAME` matched the guard, it would look like a signal to all processes.
    Invocation.eraseArguments(keeping: 2)
    // Job control suspends the command, but not its deadlines.
    for number in [SIGTSTP, SIGTTIN, SIGTTOU] { signal(number, SIG_IGN) }
    witness = try GuardWitness()
    timer = timerfd_create(CLOCK_BOOTTIME, Int32(TFD_CLOEXEC | TFD_NONBLOCK))
    guard timer >= 0 else { throw Self.systemFailure }
    if let code = witness.codeOfKilledGuard { handle(.takeover(witness.handover.pointee, code: code)) }
  }

  private mutating func turn() {
    wait()
    witness.probe?.look()
    // The time is read first, so that a decision knows all that has happened before it.
    let now = BootClock.now
    readEvents()
    if now >= core.nextDeadline {
      let descendants = findDescendants()
      let proven = witness.probe?.take() ?? []
      readEvents()
      for number in proven { handle(.signalOfProbe(Signal(number))) }
      handle(.deadline(descendants), at: now)
    }
    printMessages()
  }

  private func wait() {
    var setting = itimerspec(it_interval: timespec(), it_value: BootClock.timerValue(of: core.nextDeadline))
    timerfd_settime(timer, Int32(TFD_TIMER_ABSTIME), &setting, nil)
    let sources = [orders, timer, witness.signals.descriptor, witness.reports].compactMap(\.self)
    var waits = sources.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
    if !messages.isEmpty { waits.append(Self.roomForMessages) }
    poll(&waits, nfds_t(waits.count), Self.probeIntervalMilliseconds)
  }

  // MARK: Events

  private mutating func readEvents() {
    readOrders()
    while case let arrivals = witness.signals.take(), !arrivals.isEmpty {
      for arrival in arrivals where StopRequest.isForCommand(arrival.number) { note(arrival) }
      reap()
    }
    for number in witness.take() { handle(.signal(Signal(number), .everyone)) }
  }

  private mutating func note(_ arrival: SignalPipe.Arrival) {
    let signal = Signal(arrival.number)
    handle(.signal(signal, .group, isProven: [.terminal, .command].contains(arrival.sender)))
    // The guard is never the main process of a unit.
    if arrival.sender == .serviceManager { handle(.signal(signal, .everyone, isProven: true)) }
  }

  private mutating func readOrders() {
    var buffer = [UInt8](repeating: 0, count: Self.maxOrderBytes)
    while let orders, case let count = read(orders, &buffer, buffer.count), count >= 0 {
      guard count > 0, partialOrder.count < Self.maxOrderBytes else {
        self.orders = nil
        return handle(.wrapperEnded)
      }
      partialOrder += buffer[..<count]
      while let end = partialOrder.firstIndex(of: UInt8(ascii: "\n")) {
        if let order = GuardOrder(line: String(decoding: partialOrder[..<end], as: UTF8.self)) { handle(.order(order)) }
        partialOrder.removeSubrange(...end)
      }
    }
  }

  /// - Returns: whether a child is left. Orphans become children of the guard.
  @discardableResult private mutating func reap() -> Bool {
    while true {
      var status: Int32 = 0
      let id = waitpid(-1, &status, WNOHANG)
      knownChildren[id] = nil
      switch id {
      case -1: return false
      case 0: return true
      case command: handle(.commandEnded(code: ChildProcess.exitCode(ofStatus: status)))
      default: handle(.orphanEnded)
      }
    }
  }

  private mutating func findDescendants() -> Descendants {
    guard reap() else { return Descendants([]) }
    var found = ProcessTree.descendants(withCommand: command, known: knownChildren)
    if found.isEmpty, reap() {
      for id in HiddenChildren.find() where knownChildren[id] == nil { knownChildren[id] = "hidden by /proc" }
      found = ProcessTree.descendants(withCommand: command, known: knownChildren)
    }
    return Descendants(found, hasUnseen: found.isEmpty && reap())
  }

  // MARK: Actions

  private mutating func handle(_ event: CommandGuard.Event, at time: MonotonicTime = BootClock.now) {
    var actions: [CommandGuard.Action] = []
    core.handle(event, at: time, &actions)
    for action in actions {
      switch action {
      case .start: start()
      case .send(let signal, let process, let isInDoubt): Self.send(signal, to: process, isInDoubt: isInDoubt)
      case .say(let notice): messages.append(notice.text)
      case .exit(let code):
        printMessages()
        exit(code)
      }
    }
    witness.handover.pointee = core.handover(at: time)
  }

  private mutating func start() {
    do {
      let id = try WrappedCommand.start(commandWords)
      command = id
      knownChildren[id] = String(
        decoding: commandWords[0].split(separator: UInt8(ascii: "/")).last ?? [], as: UTF8.self)
      handle(.commandStarted(id: id))
    } catch {
      messages.append(error.reason)
      handle(.commandEnded(code: error.code))
    }
  }

  /// sudo takes no signal from its own process group, to which the guard belongs. So a shell in another group sends it.
  static func send(_ signal: Signal, to process: Descendants.Process, isInDoubt: Bool) {
    let words = ["sh", "-c", "kill -\(signal.number) \(process.id) 2>/dev/null"]
    guard process.mayBeSudo, signal != .kill,
      let sender = try? ChildProcess("sh", words, environment: ChildProcess.environment, group: 0)
    else { return SignalSender.sendAsGuard(signal.number, to: process.id, isInDoubt: isInDoubt) }
    while waitpid(sender.id, nil, 0) < 0, errno == EINTR {}
  }

  private static var roomForMessages: pollfd { pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0) }

  private mutating func printMessages() {
    var room = Self.roomForMessages
    while !messages.isEmpty, poll(&room, 1, 0) > 0 {
      Console.complain("leasehold: \(messages.removeFirst())".printable)
    }
  }
}
