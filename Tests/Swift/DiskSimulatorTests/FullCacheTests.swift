import ShortForm
import Testing

/// Both halves of the job in a cache that is full: no upload fails, and no more blobs go than the disk needs.
@Suite(.long) struct FullCacheTests {
  /// The server sends `deleted` with an odd seed. `left` is the least share of this owner's blobs that must be left, and
  /// `without` the same without `deleted`.
  private func check(
    _ seed: UInt64, left: Double, without: Double? = nil, of owner: Int = 0, mayStall: Bool = false,
    sourceLocation: SourceLocation = #_sourceLocation, _ change: (inout FullCache.Setup) -> Void
  ) throws {
    let countsDeletions = !seed.isMultiple(of: 2)
    let cache = try run(seed, countsDeletions: countsDeletions, change)
    #expect(cache.failedCount == 0, sourceLocation: sourceLocation)
    #expect(cache.leftShare(of: owner) >= (countsDeletions ? left : without ?? left), sourceLocation: sourceLocation)
    #expect(cache.hasBlobsInUse, sourceLocation: sourceLocation)
    #expect(mayStall || cache.stalledSeconds == 0, sourceLocation: sourceLocation)
  }

  private func run(_ seed: UInt64, countsDeletions: Bool, _ change: (inout FullCache.Setup) -> Void) throws -> FullCache
  {
    var setup = FullCache.Setup()
    change(&setup)
    let cache = try FullCache(setup, seed: seed, countsDeletions: countsDeletions)
    cache.run()
    return cache
  }

  private static let seeds = ServerDiskTests.seeds

  // MARK: Steady uploads

  @Test("Uploads push out as much, whoever else subscribes", arguments: seeds, [0, 1])
  func steady(seed: UInt64, engineCount: Int) throws {
    for minimumPercent in [15, 1] as [Int64] {
      try check(seed, left: 0.92) { setup in
        setup.minimumPercent = minimumPercent
        setup.prepare = { $0.engineCount = engineCount }
      }
    }
  }

  @Test("Uploads push out recent blobs too, from the hard mark on", arguments: seeds)
  func recent(seed: UInt64) throws {
    try check(seed, left: 0.99) { setup in
      setup.uploadSharePerSecond = 0.003
      setup.idleSeconds = 0
    }
  }

  @Test("A cache of ten blobs takes every upload", arguments: seeds)
  func tenBlobs(seed: UInt64) throws {
    try check(seed, left: 0.6) { setup in
      setup.seconds = 600
      setup.blobShare = 0.06
      setup.uploadSharePerSecond = 0.005
      setup.minimumPercent = 30
    }
  }

  @Test("Entries without sizes, and blobs that take more or less than their sizes, keep pace", arguments: seeds)
  func otherSizes(seed: UInt64) throws {
    let preparations: [(ServerWorld) -> Void] = [
      { $0.blockShare = 10 }, { $0.blockShare = 0.25 }, { $0.reportsSizes = false },
    ]
    for prepare in preparations {
      try check(seed, left: 0.8, mayStall: true) { setup in
        setup.prepare = prepare
        setup.event = { $0.write(percent: 12) }
      }
    }
  }

  @Test("Uploads push out as many entries if inodes are short", arguments: seeds)
  func inodes(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed, blobCounts: 800...850, size: "free-inodes=10%")
    world.addServer(onDisk: 0, freePercent: 100)
    world.reportsInodes = true
    world.inodeCount = 1_000
    world.engineCount = 1
    world.fill { _ in 0 }
    world.run(seconds: 150) {
      for _ in 0..<5 { world.upload(to: 0) }
      #expect(world.freeInodes >= 80)
    }
    #expect(world.live.count >= 875)
  }

  // MARK: Replicas

  @Test("A mirror with a larger disk, and a replica with a store of its own, slow nothing", arguments: seeds)
  func stores(seed: UInt64) throws {
    try check(seed, left: 0.95, of: ServerWorld.everybody) { setup in
      setup.owners = [ServerWorld.everybody]
      setup.prepare = { $0.addServer(onDisk: 1, freePercent: 200) }
    }
    try check(seed, left: 0.93) { setup in
      setup.owners = [0, 1]
      setup.prepare = { $0.addServer(onDisk: 1, freePercent: 100) }
    }
  }

  enum Replica: CaseIterable { case reports, isSilent, stops, hangs }

  @Test("Two replicas with one store take every upload, also at different sidecars", arguments: seeds, Replica.allCases)
  func sharedStore(seed: UInt64, second: Replica) throws {
    try check(seed, left: 0.85) { setup in
      setup.prepare = { world in
        world.addServer(onDisk: 0, freePercent: 100, atSidecar: second == .hangs ? 1 : world.draw(0...1))
        world.sharesStores = true
        if second == .isSilent { world.servers[1].reportSeconds = nil }
      }
      setup.event = { cache in
        cache.write(percent: 7)
        if second == .stops, cache.world.second == 6 { cache.world.servers[1].stopSecond = 6 }
        if second == .hangs, cache.world.second == 6 { cache.world.sidecars[1].isHung = true }
      }
    }
  }

  @Test("Two replicas with one store pass lost blobs at any sidecars", arguments: seeds, [0, 1])
  func sharedLoss(seed: UInt64, sidecar: Int) throws {
    try check(seed, left: 0.8, mayStall: true) { setup in
      setup.uploadSharePerSecond = 0.005
      setup.prepare = { world in
        world.addServer(onDisk: 0, freePercent: 100, atSidecar: sidecar)
        world.sharesStores = true
      }
      setup.event = { if $0.world.second == 5 { $0.world.loseBlobs(percent: 100) } }
    }
  }

  @Test("A log that fills one of two stores costs the other a tenth at most", arguments: seeds)
  func fullNeighbour(seed: UInt64) throws {
    try check(seed, left: 0.87, of: 1, mayStall: true) { setup in
      setup.seconds = 600
      setup.owners = [0, 1]
      setup.uploadSharePerSecond = 0
      setup.prepare = { $0.addServer(onDisk: 1, freePercent: 300) }
      setup.event = { $0.write(percent: 9_900, inSeconds: 500) }
    }
    try check(seed, left: 1.05, of: 1, mayStall: true) { setup in
      setup.seconds = 600
      setup.owners = [0, 1]
      setup.uploaders = [1]
      setup.prepare = { $0.addServer(onDisk: 1, freePercent: 900) }
      setup.event = { $0.write(percent: 9_900, inSeconds: 500) }
    }
  }

  @Test("A stopped server loses nothing for another's disk", arguments: seeds)
  func stoppedServer(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: 50)
    world.addServer(onDisk: 1, freePercent: 50, atSidecar: world.draw(0...1))
    world.fill { _ in 1 }
    world.run(seconds: 5)
    world.servers[1].stopSecond = world.second
    world.freeBytes[0] = ServerWorld.diskBytes / 100 * Int64(world.draw(0...14))
    world.run(seconds: world.draw(10...200))
    #expect(!world.evicted.isEmpty)
    world.freeBytes[0] = ServerWorld.diskBytes / 2
    world.run(seconds: 2)
    world.start(1)
    world.run(seconds: 30)
    #expect(world.servers[1].deletedBytes == 0)
    #expect(world.live.count == world.blobCount)
  }

  @Test("Nor does it if it returns before the other has reported the end of its shortage", arguments: seeds)
  func earlyReturn(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: 50)
    world.addServer(onDisk: 1, freePercent: 50)
    world.servers[0].countsDeletions = true
    world.fill { _ in 1 }
    world.run(seconds: 5)
    world.servers[1].stopSecond = world.second
    world.freeBytes[0] = ServerWorld.diskBytes / 50
    world.run(seconds: 200)
    #expect(world.live.isEmpty)
    world.servers[0].reportSeconds = nil
    world.freeBytes[0] = ServerWorld.diskBytes / 2
    world.start(1)
    world.run(seconds: 5)
    #expect(world.live.count == world.blobCount)
  }

  @Test("The caches of one server on one disk have one order", arguments: seeds)
  func twoCaches(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed, blobCounts: 200...400, cacheCount: 2)
    world.addServer(onDisk: 0, freePercent: 14)
    world.fill { _ in 0 }
    world.cacheOfUploads = 1
    for _ in 0..<20 { world.list(bytes: world.meanBlobBytes, owner: 0, idleSeconds: 7_200) }
    world.run(seconds: 100) { #expect(world.upload(to: 0)) }
    #expect(world.evicted.count >= 100 && world.evicted.allSatisfy { $0.cache == 0 })
    #expect(world.freeBytes[0] < ServerWorld.floorBytes * 5 / 4)
  }

  @Test("They keep that order if one of them is measured less often", arguments: seeds)
  func staleReport(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed, blobCounts: 200...400, cacheCount: 2)
    world.addServer(onDisk: 0, freePercent: world.draw(2...9))
    world.servers[0].reportSeconds = 1
    world.secondCacheReportSeconds = world.draw(3...15)
    world.fill { _ in 0 }
    world.cacheOfUploads = 1
    for _ in 0..<100 { world.list(bytes: world.meanBlobBytes, owner: 0, idleSeconds: 7_200) }
    world.run(seconds: 120)
    #expect(world.evicted.allSatisfy { $0.cache == 0 })
    #expect((ServerWorld.floorBytes..<ServerWorld.floorBytes * 5 / 4).contains(world.freeBytes[0]))
  }

  @Test("A cache on another volume of the same size keeps its older blobs", arguments: seeds)
  func twoVolumes(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed, blobCounts: 200...400, cacheCount: 2)
    world.addServer(onDisk: 0, freePercent: 14)
    world.secondVolumeFreeBytes = ServerWorld.diskBytes / 100 * Int64(world.draw(20...90))
    world.cacheOfUploads = 1
    for _ in 0..<100 { world.list(bytes: world.meanBlobBytes, owner: ServerWorld.nobody, idleSeconds: 172_800) }
    world.cacheOfUploads = 0
    world.fill { _ in 0 }
    world.run(seconds: 100) { #expect(world.upload(to: 0)) }
    #expect(world.evicted.allSatisfy { $0.cache == 0 })
    // The last uploads may not have pushed out their blobs yet.
    #expect(world.freeBytes[0] >= ServerWorld.floorBytes - 2 * world.meanBlobBytes)
    #expect(!world.isStalled)
  }

  // MARK: Victims that stay

  @Test("Blobs that the server keeps, or that entries refer to, cost no upload", arguments: seeds)
  func keptAndNeeded(seed: UInt64) throws {
    try check(seed, left: 0.9) { setup in
      setup.prepare = { $0.cascadePercent = 10 }
      setup.event = { cache in
        let world = cache.world
        guard world.second == 1 else { return }
        for place in world.live.indices.prefix(400) {
          world.live[place].isKept = world.draw(1...4) == 1
          world.live[place].isNeeded = world.draw(1...10) == 1
        }
      }
    }
  }

  // MARK: Other writers

  @Test("Another program's writes cost no upload, and little more than their size", arguments: seeds)
  func otherWriter(seed: UInt64) throws {
    try check(seed, left: 0.78) { setup in
      setup.uploadSharePerSecond = 0.0005
      setup.event = { $0.write(percent: 14) }
    }
    for (idleSeconds, engineCount) in [(9_999, 0), (0, 0), (9_999, 1)] {
      try check(seed, left: 0.48, mayStall: true) { setup in
        setup.uploadSharePerSecond = 0.0005
        setup.idleSeconds = idleSeconds
        setup.prepare = { $0.engineCount = engineCount }
        setup.event = { $0.write(percent: 40, inSeconds: 60) }
      }
    }
  }

  @Test("A large upload that waits gets its room", arguments: seeds)
  func largeUpload(seed: UInt64) throws {
    try check(seed, left: 0.7) { setup in
      setup.minimumPercent = 5
      setup.uploadSharePerSecond = 0
      setup.seconds = 100
      setup.event = { cache in
        if cache.world.second == 20 { cache.add(uploadOfBytes: ServerWorld.diskBytes / 100 * 15, to: 0) }
        cache.world.servers[0].awaitedBytes = cache.awaitedBytes
      }
    }
  }

  // MARK: Deletions that free nothing, or late

  @Test("A minute of `nak` costs no more than the disk lacks", arguments: seeds)
  func postponed(seed: UInt64) throws {
    try check(seed, left: 0.93) { setup in
      setup.uploadSharePerSecond = 0
      setup.seconds = 100
      setup.prepare = { $0.servers[0].postponesUntil = 65 }
      setup.event = { $0.write(percent: 6) }
    }
  }

  @Test("A new volume, or blobs that were removed by hand, cost no upload", arguments: seeds)
  func lostBlobs(seed: UInt64) throws {
    let scenes: [(percent: Int, change: (inout FullCache.Setup) -> Void)] = [
      (100, { $0.seconds = 1_100 }),
      (
        25,
        { setup in
          setup.minimumPercent = 1
          // The last step for the lost blobs may take an eighth of the others, and uploads need time to replace those.
          setup.seconds = 450
        }
      ),
      (
        100,
        { setup in
          setup.uploadSharePerSecond = 0.01
          setup.idleSeconds = 0
        }
      ),
    ]
    for scene in scenes {
      try check(seed, left: 0.9, mayStall: true) { setup in
        scene.change(&setup)
        setup.event = { if $0.world.second == 5 { $0.world.loseBlobs(percent: scene.percent) } }
      }
    }
  }

  @Test("Without `deleted`, lost blobs are passed sooner if the disk cannot hold them", arguments: seeds)
  func provenLoss(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed, blobCounts: 200...400)
    world.addServer(onDisk: 0, freePercent: 100)
    world.servers[0].countsDeletions = false
    world.servers[0].reportSeconds = 1
    world.fill { _ in ServerWorld.nobody }
    while world.upload(to: 0) {}
    // The wait grows with the free space, also with less than a blob's.
    world.freeBytes[0] = 0
    world.run(seconds: 12)
    // The last blob or two are within the noise of the comparison.
    #expect(world.live.count { $0.owner == ServerWorld.nobody } <= 2)
  }

  @Test("A store that frees its space ten seconds late loses at most twice what was needed", arguments: seeds)
  func late(seed: UInt64) throws {
    for (percent, left, without) in [(12, 0.8, 0.8), (18, 0.75, 0.46)] as [(Int64, Double, Double)] {
      try check(seed, left: left, without: without, mayStall: true) { setup in
        setup.uploadSharePerSecond = 0
        setup.prepare = { world in
          world.servers[0].releaseSeconds = 10
          world.servers[0].countsLate = true
        }
        setup.event = { $0.write(percent: percent) }
      }
    }
  }

  @Test(
    "A store that frees its space a minute late loses at most two thirds, if it counts its deletions at once",
    arguments: seeds)
  func veryLate(seed: UInt64) throws {
    let cache = try run(seed, countsDeletions: true) { setup in
      setup.uploadSharePerSecond = 0
      setup.prepare = { $0.servers[0].releaseSeconds = 60 }
      setup.event = { $0.write(percent: 12) }
    }
    #expect(cache.leftShare(of: 0) >= 1.0 / 3)
    #expect(cache.hasBlobsInUse && cache.world.freeBytes[0] >= ServerWorld.floorBytes)
  }

  @Test("Beside an engine, a new volume is freed only by uploads, and `doctor` is told", arguments: seeds)
  func lostBesideEngine(seed: UInt64) throws {
    let cache = try run(seed, countsDeletions: true) { setup in
      setup.uploadSharePerSecond = 0.005
      setup.prepare = { $0.engineCount = 1 }
      setup.event = { if $0.world.second == 5 { $0.world.loseBlobs(percent: 100) } }
    }
    #expect(cache.failedCount * 2 < cache.triedCount)
    #expect(cache.hasBlobsInUse && cache.world.isStalled)
  }

  @Test("A snapshot costs a tenth above the hard mark, and below it no blob in use", arguments: seeds)
  func snapshot(seed: UInt64) throws {
    func change(percent: Int64) -> (inout FullCache.Setup) -> Void {
      { setup in
        setup.uploadSharePerSecond = 0
        setup.prepare = { $0.servers[0].releaseSeconds = nil }
        setup.event = { $0.write(percent: percent) }
      }
    }
    try check(seed, left: 0.9, mayStall: true, change(percent: 6))
    let cache = try run(seed, countsDeletions: true, change(percent: 15))
    #expect(cache.hasBlobsInUse)
    #expect(cache.world.isStalled)
  }

  // MARK: The limit itself

  @Test("A listing pushes out nothing, and a restart of the sidecar costs no upload", arguments: seeds)
  func listingAndRestart(seed: UInt64) throws {
    try check(seed, left: 0.92) { setup in
      setup.minimumPercent = 1
      setup.event = { if $0.world.second.isMultiple(of: 100) { $0.world.restartSidecar() } }
    }
    let world = try ServerWorld(seed: seed, blobCounts: 200...400)
    world.addServer(onDisk: 0, freePercent: 14)
    world.servers[0].reportSeconds = 10
    world.fill { _ in 0 }
    world.run(seconds: 45)
    let evictedCount = world.evicted.count
    for _ in 0..<100 { world.list(bytes: world.meanBlobBytes, owner: 0, idleSeconds: 3_600) }
    world.run(seconds: 30)
    #expect(world.evicted.count == evictedCount)
  }

  @Test("The limit ends half a minute after the last report", arguments: seeds)
  func end(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed, blobCounts: 200...400)
    world.addServer(onDisk: 0, freePercent: 14)
    world.fill { _ in 0 }
    world.run(seconds: 20)
    world.servers[0].reportSeconds = nil
    world.run(seconds: 31) { world.upload(to: 0) }
    #expect(world.roundSeconds.contains { $0 > 40 })
    world.run(seconds: 20) { world.upload(to: 0) }
    #expect(world.roundSeconds.allSatisfy { $0 < 50 })
  }
}
