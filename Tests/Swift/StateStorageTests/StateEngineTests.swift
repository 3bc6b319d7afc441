import Keyspace
import LogStorage
import Primitives
import StateMachine
import StateStorage
import TestSupport
import Testing

@Suite struct StateEngineTests {
  @Test("A new engine contains an empty state")
  func fresh() throws {
    var world = try EngineWorld()
    #expect(world.machine.encoded() == StateMachine().encoded())
    try world.reopen()
    #expect(world.machine.encoded() == StateMachine().encoded())
  }

  /// After entries, cuts, commits followed by more entries, and restarts, exactly the committed state is there.
  @Test("Committed changes are present after a restart", arguments: 1...12)
  func restart(seed: UInt64) throws {
    var world = try EngineWorld(seed: seed)
    for _ in 0..<25 {
      world.live(entries: world.pick(0..<30))
      let committed = world.machine.encoded()
      try world.commit { world in
        if world.pick(0..<2) == 0 { world.live(entries: world.pick(0..<10)) }
      }
      #expect(try firstDifference(world.stateAfterKill(), committed) == nil)
      if world.pick(0..<3) == 0 {
        try world.reopen()
        #expect(firstDifference(world.machine.encoded(), committed) == nil)
      }
    }
    #expect(try world.verification().problem == nil)
  }

  @Test("Commits that sync the disk store the same state")
  func synced() throws {
    var world = try EngineWorld(seed: 99, options: EngineOptions())
    for _ in 0..<3 {
      world.live(entries: 20)
      let state = world.machine.encoded()
      try world.commit()
      try world.reopen()
      #expect(firstDifference(world.machine.encoded(), state) == nil)
    }
  }

  /// The program's own `fdatasync` has to replace the C library's in LMDB, too.
  @Test("A commit's pages reach the disk in steps while that is wanted", arguments: [true, false])
  func stepwise(isWanted: Bool) throws {
    var world = try EngineWorld(options: EngineOptions())
    world.live(entries: 20)
    let state = world.machine.encoded()
    let (engine, changes) = (world.engine, world.machine.cut())
    let sync = StepwiseSync { isWanted }
    world.rebase(onto: try sync.during { () throws(StorageError) in try engine.commit(changes) })
    #expect((sync.stepCount > 0) == isWanted)
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), state) == nil)
  }

  @Test("Uncommitted changes are gone after a restart")
  func uncommitted() throws {
    var world = try EngineWorld()
    world.apply(.put("a"))
    let committed = world.machine.encoded()
    try world.commit()
    world.apply(.put("b"))
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), committed) == nil)
  }

  @Test("A key with many versions is written and compacted")
  func manyVersions() throws {
    var world = try EngineWorld()
    for _ in 0..<100 {
      for _ in 0..<10 { world.apply((0..<100).map { _ in .put("hot") }) }
      try world.commit()
    }
    world.apply(.put("cold"), .compact(revision: world.machine.keyspace.revision - 10))
    world.machine.advanceCompaction(maxKeys: .max)
    let state = world.machine.encoded()
    try world.commit()
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), state) == nil)
    #expect(try world.verification().versionCount == 12)
  }

  /// The engine has long keys in the order of their versions.
  @Test("Long keys above all others can be written in turns", arguments: [[], ["short"]] as [[Bytes]])
  func longKeys(others: [Bytes]) throws {
    var world = try EngineWorld()
    let long = (0xf0...0xf2 as ClosedRange<UInt8>).map { Bytes([UInt8](repeating: $0, count: 600)) }
    world.apply(.grant(7))
    for _ in 0..<3 { world.apply((others + long).map { .put($0, lease: 7) }) }
    world.apply(.delete(DeleteRequest(.single(long[1]))))
    let state = world.machine.encoded()
    try world.commit()
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), state) == nil)
    #expect(world.machine.keys(of: 7) == others + [long[0], long[2]])
    #expect(try world.verification().problem == nil)
  }

  @Test("Thousands of leases with keys are loaded, and thousands of removals are committed at once")
  func largeCut() throws {
    var world = try EngineWorld()
    let count = 20_000
    for start in stride(from: 1, through: count, by: 1_000) {
      world.apply(
        (start..<start + 1_000).flatMap {
          [.grant(LeaseID($0), 1_000), .put(Bytes("entry/\($0)"), lease: LeaseID($0))]
        })
    }
    let filled = world.machine.encoded()
    try world.commit()
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), filled) == nil)
    world.expireAll(at: 5_000)
    #expect(world.machine.keyspace.keyCount == 0)
    let state = world.machine.encoded()
    try world.commit()
    try world.reopen()
    #expect(firstDifference(world.machine.encoded(), state) == nil)
    let report = try world.verification()
    #expect(report.problem == nil)
    #expect(report.versionCount == UInt64(2 * count))
    #expect(report.leaseCount == 0)
  }

  @Test("The last of several changes to a lease counts")
  func leaseChanges() throws {
    var world = try EngineWorld()
    world.apply(.grant(7), .leaseRevoke(id: 7), .grant(8), .grant(7, 5_000), .leaseRevoke(id: 8))
    let state = world.machine.encoded()
    try world.commit()
    world.apply(.leaseRevoke(id: 7))
    try world.commit()
    world.apply(.grant(7, 5_000))
    try world.commit()
    #expect(try world.verification().leaseCount == 1)
    try world.reopen()
    #expect(world.machine.leases.count == 1)
    #expect(world.machine.encoded().count == state.count)
  }

  // MARK: Genesis

  private static let genesis = StateMachine.genesis(
    clusterID: 5, members: [ClusterMember(id: 7, name: "a", peerURLs: ["http://a:2380"])], membershipBytes: [1, 2])

  @Test("A member of a new cluster begins with the first state")
  func newCluster() throws {
    let place = TemporaryDirectory()
    let options = EngineOptions(unsafeNoSync: true)
    // A leftover of a crash during the first start.
    try TemporaryDirectory.write([UInt8](repeating: 0, count: 10_000), to: "\(place.path)/next.mdb")
    let other = StateMachine.genesis(clusterID: 6, members: [], membershipBytes: [])
    for genesis in [Self.genesis, other, nil] {
      let (engine, machine) = try StateEngine.open(directory: place.path, options: options, genesis: genesis)
      #expect(machine.encoded() == Self.genesis.encoded(), "the first one holds")
      #expect((machine.appliedIndex, machine.appliedTerm, machine.cluster.id) == (1, 1, 5))
      engine.close()
    }
    #expect(try StateVerification.verify(directory: place.path).cluster == Self.genesis.cluster)
  }

  @Test("A member that joins begins with an empty state")
  func joining() throws {
    let place = TemporaryDirectory()
    let options = EngineOptions(unsafeNoSync: true)
    for genesis in [nil, Self.genesis] {
      let (engine, machine) = try StateEngine.open(directory: place.path, options: options, genesis: genesis)
      #expect((machine.appliedIndex, machine.cluster.id) == (0, 0))
      engine.close()
    }
  }

  // MARK: Space

  /// The map's maximum size simulates a full disk. Nothing changes, and once there is space the same changes can be
  /// committed.
  @Test("A full disk changes nothing in the store")
  func fullDisk() throws {
    var world = try EngineWorld(options: EngineOptions(unsafeNoSync: true, mapBytes: 1 << 20))
    world.apply(.put("small"))
    let committed = world.machine.encoded()
    try world.commit()
    world.apply((0..<300).map { .put(Bytes("big/\($0)"), Bytes([UInt8](repeating: 1, count: 5_000))) })
    let state = world.machine.encoded()
    let changes = world.machine.cut()
    for _ in 0..<2 {
      let error = #expect(throws: StorageError.self) { try world.engine.commit(changes) }
      guard case .io(let failure) = error else {
        Issue.record("\(String(describing: error))")
        return
      }
      #expect(failure.isOutOfSpace)
    }
    #expect(try firstDifference(world.stateAfterKill(), committed) == nil)

    world.engine.close()
    world.release()
    let (engine, _) = try StateEngine.open(directory: world.directory, options: EngineOptions(unsafeNoSync: true))
    _ = try engine.commit(changes)
    engine.close()
    #expect(try firstDifference(world.stateAfterKill(), state) == nil)
  }

  @Test("Freed pages are reused")
  func freedPages() throws {
    var world = try EngineWorld()
    for round in 0..<30 {
      world.apply((0..<200).map { .put(Bytes("key/\($0)"), Bytes([UInt8](repeating: UInt8(round), count: 500))) })
      world.apply(.compact(revision: world.machine.keyspace.revision))
      world.machine.advanceCompaction(maxKeys: .max)
      try world.commit()
    }
    let sizes = world.engine.sizes
    #expect(sizes.inUseBytes < 1 << 20)
    #expect(sizes.fileBytes < 2 << 20)
    #expect(sizes.fileBytes >= sizes.inUseBytes)
  }

  @Test("The store can be opened only once")
  func lock() throws {
    let world = try EngineWorld()
    #expect(throws: StorageError.self) {
      try StateEngine.open(directory: world.directory, options: EngineOptions())
    }
  }
}

extension EngineWorld {
  /// Advances the clock to `milliseconds` and expires all due leases, in commands as large as a leader's.
  mutating func expireAll(at milliseconds: Int64) {
    setClock(milliseconds)
    apply(.tick)
    while true {
      let due = machine.expiryBatch(at: LeaseClock(milliseconds: milliseconds)).ids
      if due.isEmpty { return }
      apply(.leaseExpire(ids: due))
    }
  }
}
