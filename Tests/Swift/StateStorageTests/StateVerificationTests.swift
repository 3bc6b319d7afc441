import Keyspace
import LogStorage
import Primitives
import StateMachine
import StateStorage
import TestSupport
import Testing

@Suite struct StateVerificationTests {
  @Test("A verification describes a valid state")
  func description() throws {
    var world = try EngineWorld()
    world.apply(.grant(1), .put("a", lease: 1), .put("b"), .put("a"))
    world.apply(.delete(DeleteRequest(.single("b"))))
    world.apply(.put(Bytes([UInt8](repeating: 7, count: 700)), lease: 1))
    try world.commit()
    let report = try world.verification()
    #expect(report.problem == nil)
    #expect(report.versionCount == 5)
    #expect(report.keyCount == 2)
    #expect(report.leaseCount == 1)
    #expect(report.appliedIndex == 3)
    #expect(report.appliedTerm == 1)
    #expect(report.revision == world.machine.keyspace.revision)
    #expect(report.archivedBytes == world.machine.keyspace.sizeInBytes)
    #expect(report.sizes == world.engine.sizes)
  }

  @Test("A new engine is valid")
  func fresh() throws {
    let world = try EngineWorld()
    #expect(try world.verification().problem == nil)
  }

  /// A damaged value is found only by reading everything: a start does not read values.
  @Test("A verification finds a damaged value")
  func damage() throws {
    var world = try EngineWorld()
    let value = Bytes([UInt8](repeating: 0x5a, count: 3_000))
    world.apply(.put("a", value))
    try world.commit()
    let copy = try world.copiedDirectory()
    var bytes = try TemporaryDirectory.read("\(copy.path)/data.mdb")
    let place = try #require(bytes.windowStart(of: Array(value.array.prefix(64))))
    bytes[place + 1_000] ^= 4
    try TemporaryDirectory.write(bytes, to: "\(copy.path)/data.mdb")
    let problem = try #require(try StateVerification.verify(directory: copy.path).problem)
    #expect("\(problem)".contains("version 0 fails its checksum"))
    _ = try StateEngine.open(directory: copy.path, options: EngineOptions(unsafeNoSync: true))
  }

  @Test("A missing state cannot be verified")
  func missing() {
    #expect(throws: StorageError.self) { try StateVerification.verify(directory: "/tmp/there-is-nothing") }
  }

  /// Verification only reads: no byte of the directory changes, and no file is added.
  @Test("A verification changes nothing")
  func readOnly() throws {
    var world = try EngineWorld(seed: 8)
    world.live(entries: 50)
    try world.commit()
    world.engine.close()
    world.release()
    let before = try TemporaryDirectory.read(world.file)
    let files = try world.files()
    _ = try StateVerification.verify(directory: world.directory)
    #expect(try firstDifference(TemporaryDirectory.read(world.file), before) == nil)
    #expect(try world.files() == files)
  }
}

extension [UInt8] {
  fileprivate func windowStart(of part: [UInt8]) -> Int? {
    (0...(count - part.count)).first { self[$0] == part[0] && Array(self[$0..<$0 + part.count]) == part }
  }
}
