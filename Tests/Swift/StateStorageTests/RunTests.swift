import Keyspace
import LogStorage
import Primitives
import StateMachine
import StateStorage
import TestSupport
import Testing

/// The references of a large store are divided into runs. The other suites have short runs too: see `EngineWorld`.
@Suite struct RunTests {
  private static func world(runLength: Int) throws -> EngineWorld {
    var options = EngineOptions(unsafeNoSync: true)
    options.runLength = runLength
    return try EngineWorld(options: options)
  }

  /// Three runs, each with a version of "same".
  private static func threeRuns() throws -> EngineWorld {
    var world = try world(runLength: 2)
    for run in 0..<3 {
      world.apply(.put("same", Bytes("\(run)")), .put(Bytes("only in \(run)")))
      try world.commit()
    }
    return world
  }

  /// The format number in the head of the last commit, which is the one with the highest transaction.
  private static func format(_ world: EngineWorld) throws -> UInt8? {
    let bytes = try TemporaryDirectory.read(world.file)
    let heads = bytes.ranges(of: Array("stateLHST".utf8)).map { bytes[$0.upperBound...].prefix(12) }
    return heads.max { $0.reversed().lexicographicallyPrecedes($1.reversed()) }?.first
  }

  /// The bytes of the pages that each of many equal commits with scattered keys replaces.
  private static func replacedBytes(runLength: Int) throws -> [Int64] {
    var world = try world(runLength: runLength)
    var written: [Int64] = []
    for _ in 0..<40 {
      world.apply((0..<1_000).map { _ in .put(Bytes((0..<64).map { _ in UInt8(world.pick(0..<256)) })) })
      try world.commit()
      written.append(world.engine.sizes.replacedBytes)
    }
    return written
  }

  @Test("The pages that a commit writes do not grow with the store, as they do in a single run")
  func scatteredKeys() throws {
    let (several, single) = (try Self.replacedBytes(runLength: 2_000), try Self.replacedBytes(runLength: .max))
    #expect(several.suffix(4).max()! <= 2 * several.prefix(4).max()!)
    #expect(single.suffix(4).max()! > 2 * single.prefix(4).max()!)
  }

  @Test("A start merges the versions of a key from all runs")
  func merge() throws {
    var world = try Self.threeRuns()
    let state = world.machine.encoded()
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), state) == nil)
    #expect(world.machine.keyspace.currentRecord("same")?.value == "2")
    #expect(try world.verification().keyCount == 4)
  }

  @Test("A store has the newer format only while it has several runs", arguments: [true, false])
  func formats(byDefragmentation: Bool) throws {
    var world = try Self.threeRuns()
    #expect(try Self.format(world) == 5)
    try world.reopen()
    if byDefragmentation {
      try world.defragment()
    } else {
      world.apply(.delete(DeleteRequest(.from("only"))))
      world.apply(.put(Bytes([UInt8](repeating: 1, count: 600))))
      world.apply(.compact(revision: world.machine.keyspace.revision))
      world.machine.advanceCompaction(maxKeys: .max)
      try world.commit()
    }
    #expect(try Self.format(world) == 4)
    #expect(try firstDifference(world.stateAfterKill(), world.machine.encoded()) == nil)
  }

  @Test("A reference in the wrong run is refused")
  func wrongRun() throws {
    let world = try Self.threeRuns()
    let copy = try world.copiedDirectory()
    var bytes = try TemporaryDirectory.read("\(copy.path)/data.mdb")
    // The last run begins with ordinal 4. Its last key, "same", has ordinal 4 too.
    let places = bytes.ranges(of: [0, 0, 0, 0, 0, 0, 0, 4] + Array("same".utf8))
    try #require(!places.isEmpty)
    for place in places { bytes[place.lowerBound + 7] = 6 }
    try TemporaryDirectory.write(bytes, to: "\(copy.path)/data.mdb")
    let error = #expect(throws: StorageError.self) {
      try StateEngine.open(directory: copy.path, options: world.options)
    }
    #expect("\(String(describing: error))".contains("runs of keys"))
    #expect(try StateVerification.verify(directory: copy.path).problem != nil)
  }

  @Test("A full disk at the first commit to a second run changes nothing")
  func fullDisk() throws {
    var options = EngineOptions(unsafeNoSync: true, mapBytes: 1 << 20)
    options.runLength = 1
    var world = try EngineWorld(options: options)
    world.apply(.put("first"))
    try world.commit()
    let before = world.machine
    // The versions fit, and their references do not.
    world.apply((0..<1_400).map { .put(Bytes("\($0)" + String(repeating: "x", count: 400))) })
    let changes = world.machine.cut()
    #expect(throws: StorageError.self) { try world.engine.commit(changes) }
    world.machine = before
    world.apply(.put("second"))
    try world.commit()
    #expect(try Self.format(world) == 5)
    #expect(try firstDifference(world.stateAfterKill(), world.machine.encoded()) == nil)
  }
}
