import Primitives

/// Brings one request to stop to all processes of a command.
///
/// Processes that have missed the signal get it at once. Those that only seem to have got it have time to end first,
/// because many tools take a second signal as the order to abort their clean-up.
struct StopDelivery: Sendable {
  private enum Doubt {
    case settled
    case open
    /// The command has ended by itself, so these have most likely got the signal too.
    case slight(Set<Int32>)
    /// The command has got the signal from the guard. These are younger than the request, and may be its clean-up.
    case repeated(Set<Int32>)
  }

  private let arrival: SignalArrivals.Arrival
  private var told: Set<Int32> = []
  private var doubt = Doubt.settled

  init(_ arrival: SignalArrivals.Arrival, to descendants: Descendants, _ output: inout [CommandGuard.Action]) {
    self.arrival = arrival
    tell(descendants.recipients.filter(arrival.hasMissed), &output)
    if !doubted(of: descendants).isEmpty { doubt = .open }
    // A process that Ctrl-Z has suspended handles the request only after SIGCONT.
    output += descendants.all.filter(\.isSuspended).map { .send(.resume, to: $0) }
  }

  /// Nil if no process is in doubt.
  var nextDeadline: MonotonicTime? {
    switch doubt {
    case .settled: nil
    case .open: arrival.endOfPatience
    case .slight, .repeated: arrival.time.advanced(byMilliseconds: SignalDoubt.slight.patienceMilliseconds)
    }
  }

  mutating func proceed(
    with descendants: Descendants, command: CommandGuard.Command, at now: MonotonicTime,
    _ output: inout [CommandGuard.Action]
  ) {
    let isDue = nextDeadline.map { now >= $0 } ?? false
    switch doubt {
    case .open where isDue: endPatience(with: doubted(of: descendants), command: command, &output)
    case .slight(let ids) where isDue, .repeated(let ids) where isDue || command.hasEnded:
      tellAgain(doubted(of: descendants).filter { ids.contains($0.id) || $0.isHidden }, &output)
      doubt = .settled
    case .settled, .open, .slight, .repeated: break
    }
    // The guard learns of a hidden process only when its parent has ended.
    let hasGivenUpGuess = nextDeadline == nil
    let hidden = untold(of: descendants).filter(\.isHidden)
    tell(hidden.filter { arrival.hasMissed($0) || (hasGivenUpGuess && arrival.isInDoubt(for: $0)) }, &output)
  }

  private mutating func endPatience(
    with processes: [Descendants.Process], command: CommandGuard.Command, _ output: inout [CommandGuard.Action]
  ) {
    let ids = Set(processes.map(\.id))
    let earliestEffect = arrival.time.advanced(byMilliseconds: -SignalArrivals.gatheringMilliseconds)
    switch command {
    case .ended(_, let time) where time >= earliestEffect: doubt = .slight(ids)
    case .running(let id):
      tellAgain(processes.filter { $0.id == id || $0.startedBy <= arrival.time }, &output)
      doubt = .repeated(ids)
    case .ended, .forbidden, .allowed:
      tellAgain(processes, &output)
      doubt = .settled
    }
  }

  private func untold(of descendants: Descendants) -> [Descendants.Process] {
    descendants.recipients.filter { !told.contains($0.id) }
  }

  private func doubted(of descendants: Descendants) -> [Descendants.Process] {
    untold(of: descendants).filter(arrival.isInDoubt(for:))
  }

  private mutating func tell(_ processes: [Descendants.Process], _ output: inout [CommandGuard.Action]) {
    told.formUnion(processes.map(\.id))
    output += processes.map { .send(arrival.signal, to: $0) }
  }

  private mutating func tellAgain(_ processes: [Descendants.Process], _ output: inout [CommandGuard.Action]) {
    told.formUnion(processes.map(\.id))
    output += processes.map { .send(arrival.signal, to: $0, isInDoubt: true) }
  }
}
