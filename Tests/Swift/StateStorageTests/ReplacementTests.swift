import Keyspace
import LogStorage
import Primitives
import StateMachine
import StateStorage
import TestSupport
import Testing

/// The replacement of the stored state by a leader's, with interruptions at every step.
@Suite struct ReplacementTests {
  private static func snapshot(of machine: StateMachine, in place: TemporaryDirectory) throws -> String {
    try TemporaryDirectory.write(machine.encoded(), to: "\(place.path)/snapshot")
    return "\(place.path)/snapshot"
  }

  private static func leader(seed: UInt64) throws -> EngineWorld {
    var leader = try EngineWorld(seed: seed)
    leader.live(entries: 150)
    try leader.commit()
    leader.live(entries: 30)
    return leader
  }

  @Test("A received state replaces the old one", arguments: 1...6 as ClosedRange<UInt64>, [true, false])
  func replacement(seed: UInt64, unsafeNoSync: Bool) throws {
    var world = try EngineWorld(seed: seed, options: EngineOptions(unsafeNoSync: unsafeNoSync))
    world.live(entries: 100)
    try world.commit()
    let leader = try Self.leader(seed: seed + 100)
    let state = leader.machine.encoded()
    let place = TemporaryDirectory()
    try world.take(Self.snapshot(of: leader.machine, in: place)) { world, prepared, machine in
      #expect(prepared.head.appliedIndex == leader.machine.appliedIndex)
      #expect(firstDifference(machine.encoded(), state) == nil)
      // Commits continue meanwhile and remain valid until the other state is installed.
      world.live(entries: 20)
      let own = world.machine.encoded()
      try world.commit()
      try world.defragment()
      #expect(try firstDifference(world.stateAfterKill(), own) == nil)
    }
    #expect(firstDifference(world.machine.encoded(), state) == nil)
    #expect(try firstDifference(world.stateAfterKill(), state) == nil)
    #expect(try world.files() == ["data.mdb", "data.mdb-lock"])
    world.live(entries: 50)
    let after = world.machine.encoded()
    try world.commit()
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), after) == nil)
    #expect(try world.verification().problem == nil)
  }

  /// More values than are held in memory at one time, so that several commits are needed.
  @Test("A large state is stored while it is read")
  func largeState() throws {
    var leader = try EngineWorld()
    for number in 0..<90 {
      leader.apply(.put(Bytes("big/\(number)"), Bytes([UInt8](repeating: UInt8(number), count: 1 << 20))))
    }
    try leader.commit()
    let place = TemporaryDirectory()
    var world = try EngineWorld()
    try world.take(Self.snapshot(of: leader.machine, in: place)) { _, _, machine in
      #expect(machine.uncommittedBytes == 0)
    }
    let hash = try leader.machine.keyspace.hash(at: 0)
    #expect(try world.machine.keyspace.hash(at: 0) == hash)
    try world.reopen()
    #expect(try world.machine.keyspace.hash(at: 0) == hash)
  }

  @Test("A damaged snapshot leaves no files")
  func damagedSnapshot() throws {
    var world = try EngineWorld(seed: 1)
    world.live(entries: 50)
    let own = world.machine.encoded()
    try world.commit()
    let bytes = try Self.leader(seed: 9).machine.encoded()
    let place = TemporaryDirectory()
    let path = "\(place.path)/snapshot"
    var damaged = bytes
    damaged[bytes.count / 2] ^= 1
    for content in [damaged, Array(bytes.dropLast(1)), bytes + [0], []] {
      try TemporaryDirectory.write(content, to: path)
      let error = #expect(throws: StorageError.self) { try world.engine.prepareReplacement(fromSnapshotAt: path) }
      guard case .corruptSnapshot(path, _) = error else {
        Issue.record("\(String(describing: error))")
        return
      }
      #expect(try world.files() == ["data.mdb", "data.mdb-lock"])
    }
    #expect(throws: StorageError.self) { try world.engine.prepareReplacement(fromSnapshotAt: "\(place.path)/nothing") }
    #expect(try firstDifference(world.stateAfterKill(), own) == nil)
  }

  @Test("A discarded replacement is removed")
  func discarded() throws {
    var world = try EngineWorld(seed: 1)
    world.live(entries: 50)
    let own = world.machine.encoded()
    try world.commit()
    let place = TemporaryDirectory()
    let path = try Self.snapshot(of: Self.leader(seed: 9).machine, in: place)
    let (first, _) = try world.engine.prepareReplacement(fromSnapshotAt: path)
    let (second, _) = try world.engine.prepareReplacement(fromSnapshotAt: path)
    try world.engine.discard(first)
    #expect(
      try firstDifference(world.stateAfterKill(), own) == nil,
      "what a crash leaves of the second one is removed at the start")
    #expect(try world.files().count == 4)
    try world.engine.discard(second)
    #expect(try world.files() == ["data.mdb", "data.mdb-lock"])
  }

  /// The map's maximum size simulates a full disk.
  @Test("The old state stays when the disk has no space for both")
  func fullDisk() throws {
    var world = try EngineWorld(seed: 1, options: EngineOptions(unsafeNoSync: true, mapBytes: 1 << 20))
    world.apply(.put("small"))
    try world.commit()
    var leader = try EngineWorld()
    leader.apply((0..<300).map { .put(Bytes("big/\($0)"), Bytes([UInt8](repeating: 1, count: 5_000))) })
    let place = TemporaryDirectory()
    let path = try Self.snapshot(of: leader.machine, in: place)
    let error = #expect(throws: StorageError.self) { try world.engine.prepareReplacement(fromSnapshotAt: path) }
    guard case .io(let failure) = error else {
      Issue.record("\(String(describing: error))")
      return
    }
    #expect(failure.isOutOfSpace)
    #expect(try world.files() == ["data.mdb", "data.mdb-lock"])
    world.apply(.put("goes on"))
    try world.commit()
  }
}

extension EngineWorld {
  /// Installs a leader's state. `between` runs after it was prepared and before it is installed. Afterwards only the
  /// world's own state refers to it.
  fileprivate mutating func take(
    _ path: String, between: (inout EngineWorld, PreparedState, StateMachine) throws -> Void
  ) throws {
    let (prepared, machine) = try engine.prepareReplacement(fromSnapshotAt: path)
    try between(&self, prepared, machine)
    let commit = try engine.install(prepared)
    #expect(commit.appliedIndex == machine.appliedIndex)
    self.machine = machine
  }
}
