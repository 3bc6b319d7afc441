/// Notices that several programs use one subscriber's name. They end each other's connections, or come from different
/// machines in turns. One program does either only now and then.
package struct NameTurns: Sendable {
  private struct Use {
    var machine: String
    /// The last few times at which the name has changed hands, with the machine that got it.
    var turns: [(at: Int64, machine: String)] = []
  }

  private static let suspiciousTurns = 4
  private static let memoryMilliseconds: Int64 = 60_000
  /// Programs that have lost a connection come back within seconds, so a longer calm means that it is mended.
  private static let calmMilliseconds: Int64 = 15_000

  private var uses: [String: Use] = [:]

  package init() {}

  /// A connection from `machine` has subscribed. `displaces`: a stream had the name at that moment.
  package mutating func note(_ name: String, from machine: String, displaces: Bool, at now: Int64) {
    var use = uses[name] ?? Use(machine: machine)
    if displaces || use.machine != machine {
      use.turns = use.turns.suffix(Self.suspiciousTurns - 1) + [(now, machine)]
    }
    use.machine = machine
    uses[name] = use
  }

  /// A newer connection has ended a poll, or one to another sidecar has ended the stream that was here.
  package mutating func noteDisplaced(_ name: String, at now: Int64) {
    if let machine = uses[name]?.machine { note(name, from: machine, displaces: true, at: now) }
  }

  package mutating func forget(_ name: String) { uses[name] = nil }

  /// The machines of each name that is shared.
  package func shared(at now: Int64) -> [String: [String]] {
    uses.compactMapValues { use in
      guard use.turns.count == Self.suspiciousTurns, let first = use.turns.first, let last = use.turns.last,
        now - first.at < Self.memoryMilliseconds, now - last.at < Self.calmMilliseconds
      else { return nil }
      return Set(use.turns.map(\.machine)).sorted()
    }
  }
}
