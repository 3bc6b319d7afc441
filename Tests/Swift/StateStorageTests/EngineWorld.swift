import Keyspace
import Leases
import LogStorage
import Primitives
import StateMachine
import StateStorage
import TestSupport

/// A state machine with its engine, used as in a node: entries are applied; sometimes a cut is committed while more
/// entries are applied, and the state is rebased.
struct EngineWorld {
  let place = TemporaryDirectory()
  var options = EngineOptions(unsafeNoSync: true)
  private(set) var engine: StateEngine
  var machine: StateMachine
  private(set) var milliseconds: Int64 = 0
  var random: SeededGenerator

  var directory: String { "\(place.path)/state" }
  var file: String { "\(directory)/data.mdb" }

  /// With an even seed, the store has many short runs of keys.
  init(seed: UInt64 = 1, options: EngineOptions = EngineOptions(unsafeNoSync: true)) throws {
    var options = options
    if seed.isMultiple(of: 2) { options.runLength = 8 }
    self.options = options
    random = SeededGenerator(seed: seed)
    (engine, machine) = try StateEngine.open(directory: "\(place.path)/state", options: options)
  }

  // MARK: Operations of a node

  mutating func apply(_ commands: [Command]) {
    var results: [CommandResult] = []
    var events: [KeyspaceEvent] = []
    let batch = CommandBatch(clock: LeaseClock(milliseconds: milliseconds), commands: commands)
    machine.apply(batch, index: machine.appliedIndex + 1, term: 1, results: &results, events: &events)
  }

  mutating func apply(_ commands: Command...) { apply(commands) }

  /// Commits a cut. `meanwhile` runs after the cut and before its commit.
  mutating func commit(meanwhile: (inout EngineWorld) -> Void = { _ in }) throws {
    let changes = machine.cut()
    meanwhile(&self)
    rebase(onto: try engine.commit(changes))
  }

  mutating func defragment() throws { rebase(onto: try engine.defragment()) }

  mutating func rebase(onto commit: EngineCommit) {
    _ = machine.rebase(
      onto: commit.archive, below: commit.belowOrdinal, archivedBytes: commit.archivedBytes)
  }

  /// Closes and reopens the engine. The state is then the committed one.
  mutating func reopen() throws {
    engine.close()
    machine = StateMachine()
    (engine, machine) = try StateEngine.open(directory: directory, options: options)
  }

  /// Releases the state and its archive.
  mutating func release() { machine = StateMachine() }

  mutating func setClock(_ milliseconds: Int64) { self.milliseconds = milliseconds }

  /// The state that a process would load from a copy of the current files.
  func stateAfterKill() throws -> [UInt8] {
    let copy = try copiedDirectory()
    let (_, machine) = try StateEngine.open(directory: copy.path, options: options)
    return machine.encoded()
  }

  /// A copy of the current files, as they would be after a kill.
  func copiedDirectory() throws -> TemporaryDirectory {
    let copy = TemporaryDirectory()
    for name in try files() {
      try TemporaryDirectory.write(TemporaryDirectory.read("\(directory)/\(name)"), to: "\(copy.path)/\(name)")
    }
    return copy
  }

  func files() throws -> [String] { try POSIXDisk().list(directory).sorted() }

  /// The verification report for the current files.
  func verification() throws -> StateVerification.Report {
    let copy = try copiedDirectory()
    return try StateVerification.verify(directory: copy.path)
  }

  // MARK: Random operations

  mutating func pick(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }

  /// Few keys, so that they are written repeatedly; some are longer than the engine's keys may be, with or without
  /// the prefix of a run.
  mutating func key() -> Bytes {
    let number = pick(0..<60)
    switch number % 8 {
    case 0: return Bytes([UInt8](repeating: UInt8(number), count: 511 + number % 3))
    case 1: return Bytes([UInt8(number)])
    case 2:
      let name = Array("key/\(number)".utf8)
      return Bytes(name + [UInt8](repeating: 0, count: 502 + number % 3 - name.count))
    default: return Bytes("key/\(number)")
    }
  }

  mutating func value() -> Bytes {
    let count = pick(0..<20) == 0 ? pick(0..<9_000) : pick(0..<40)
    return Bytes([UInt8](repeating: UInt8(pick(0..<256)), count: count))
  }

  mutating func lease() -> LeaseID {
    [1, 2, 3, 4, 5, .max, 1 << 40, -7][pick(0..<8)]
  }

  mutating func command() -> Command {
    switch pick(0..<23) {
    case 0..<9: return .put(PutRequest(key(), value(), lease: pick(0..<2) == 0 ? lease() : 0))
    case 9..<12: return .delete(DeleteRequest(.single(key())))
    case 12..<15: return .leaseGrant(id: lease(), ttlMilliseconds: Int64(pick(1_000..<60_000)))
    case 15: return .leaseRevoke(id: lease())
    case 16: return .leaseRenew(ids: [lease(), lease()])
    case 17: return .leaseExpire(ids: machine.expiryBatch(at: LeaseClock(milliseconds: milliseconds)).ids)
    case 18: return .delete(DeleteRequest(.from(key())))
    case 19: return .member(.add(ClusterMember(id: UInt64(pick(1..<9)), peerURLs: ["http://\(pick(0..<99)):2380"])))
    case 20:
      let items = (0..<4).compactMap { _ in machine.keyspace.currentRecord(key()) }
      return .deleteUnchanged(
        DeleteUnchangedRequest(items: items.map { DeleteUnchangedRequest.Item($0.key, modRevision: $0.modRevision) }))
    case 21:
      let items = (0..<4).compactMap { _ in machine.keyspace.currentRecord(key()) }
      return .putUnchanged(
        PutUnchangedRequest(
          items: items.map {
            PutUnchangedRequest.Item($0.key, modRevision: $0.modRevision, value: value(), absentKey: key())
          }))
    default: return .compact(revision: machine.keyspace.revision - Int64(pick(0..<20)))
    }
  }

  mutating func live(entries: Int) {
    for _ in 0..<entries {
      milliseconds += Int64(pick(0..<2_000))
      apply((0..<pick(1..<5)).map { _ in command() })
    }
  }
}

extension Command {
  static func put(_ key: Bytes, _ value: Bytes = "value", lease: LeaseID = 0) -> Command {
    .put(PutRequest(key, value, lease: lease))
  }
  static func grant(_ id: LeaseID, _ ttlMilliseconds: Int64 = 60_000) -> Command {
    .leaseGrant(id: id, ttlMilliseconds: ttlMilliseconds)
  }
}
