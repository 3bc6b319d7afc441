import Foundation
import ShortForm
import Testing

/// `SIMULATOR_SEEDS=200` runs that many seeds, and `SIMULATOR_SEED=…` repeats one.
@Suite(.long) struct ServerDiskTests {
  private static let hour = 3_600
  /// The shipped server lets an upload wait so long for room.
  private static let uploadPatienceSeconds = 20
  /// In these, a bystander's uploads match the size of several rounds.
  private static let misleadingSeeds: [UInt64] = [162, 278, 421, 1_104, 1_857]

  static var seeds: [UInt64] {
    let variables = ProcessInfo.processInfo.environment
    if let seed = variables["SIMULATOR_SEED"].flatMap({ UInt64($0) }) { return [seed] }
    return Array(1...(variables["SIMULATOR_SEEDS"].flatMap { UInt64($0) } ?? ShortForm.choose(2, otherwise: 20)))
  }

  private func expectFreed(_ world: ServerWorld, sourceLocation: SourceLocation = #_sourceLocation) {
    let most = ServerWorld.floorBytes * 9 / 8 + 2 * world.meanBlobBytes
    #expect((ServerWorld.floorBytes...most).contains(world.freeBytes[0]), sourceLocation: sourceLocation)
    #expect(!world.isStalled, sourceLocation: sourceLocation)
  }

  @Test("A disk that holds the blobs is freed and no more, also if servers share it", arguments: seeds, 1...3)
  func shared(seed: UInt64, serverCount: Int) throws {
    let world = try ServerWorld(seed: seed)
    for _ in 0..<serverCount { world.addServer(onDisk: 0, freePercent: world.draw(0...14)) }
    world.fill { _ in world.draw(0...serverCount - 1) }
    // The servers take turns, and each begins with small rounds.
    world.run(seconds: 20 + 10 * serverCount)
    expectFreed(world)
  }

  @Test("Postponed evictions count as space to come", arguments: seeds, [25, 900])
  func postponed(seed: UInt64, seconds: Int) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: world.draw(5...14))
    world.servers[0].postponesUntil = seconds
    world.fill { _ in 0 }
    world.run(seconds: seconds + 30)
    expectFreed(world)
  }

  @Test("A blob that cannot be deleted does not stop the others", arguments: seeds)
  func stuck(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: 1)
    world.fill { _ in 0 }
    world.stuckKey = world.live[0].key
    world.run(seconds: 30)
    #expect(world.freeBytes[0] + world.evicted[0].bytes >= ServerWorld.floorBytes)
  }

  @Test("A disk that shows deletions late is freed", arguments: seeds)
  func late(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: 5)
    world.servers[0].releaseSeconds = world.draw(3...14)
    world.fill { _ in 0 }
    world.run(seconds: 300)
    #expect((ServerWorld.floorBytes...ServerWorld.floorBytes * 3 / 2).contains(world.freeBytes[0]))
    #expect(!world.isStalled)
  }

  @Test("A server that measures less often than it reports keeps its blobs", arguments: seeds)
  func rareMeasurements(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: world.draw(8...14))
    world.servers[0].countsDeletions = true
    world.servers[0].measureSeconds = 2 * world.draw(2...7)
    world.fill { _ in 0 }
    world.run(seconds: 300)
    #expect((ServerWorld.floorBytes...ServerWorld.floorBytes * 3 / 2).contains(world.freeBytes[0]))
    #expect(!world.isStalled)
  }

  @Test("Lost blobs are passed above the hard mark", arguments: seeds)
  func lostAboveHardMark(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: 10)
    world.servers[0].countsDeletions = true
    world.fill { $0 < world.blobCount / 4 ? ServerWorld.nobody : 0 }
    world.run(seconds: 40)
    expectFreed(world)
  }

  @Test(
    "Steps that free nothing take a tenth in an hour, and resume when they help", arguments: seeds,
    [false, true])
  func futile(seed: UInt64, isAlone: Bool) throws {
    let world = try ServerWorld(seed: seed)
    // The bound gives way for a sole server below its hard mark. A full disk cannot show that blocks are held.
    let leastPercent = isAlone ? 9 : 2
    world.addServer(onDisk: 0, freePercent: world.draw(leastPercent...14))
    if !isAlone { world.addServer(onDisk: 1, freePercent: 50) }
    world.servers[0].releaseSeconds = nil
    world.fill { _ in 0 }
    world.run(seconds: Self.hour) {
      let hasRoom = world.freeBytes[0] >= ServerWorld.diskBytes / 100 * Int64(leastPercent)
      if world.second % 60 == 0, hasRoom { world.upload(to: 0) }
    }
    #expect(world.evictedBytes <= world.allowedWasteBytes)
    #expect(world.isStalled)
    world.servers[0].releaseSeconds = 0
    for _ in 0..<60 where world.freeBytes[0] < ServerWorld.floorBytes { world.run(seconds: 60) }
    world.run(seconds: 2)
    expectFreed(world)
  }

  @Test("Under a snapshot, an upload that a report shows late does not renew the budget", arguments: seeds)
  func lateUploads(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed, blobCounts: 380...400)
    world.addServer(onDisk: 0, freePercent: 14)
    world.servers[0].countsDeletions = false
    world.servers[0].releaseSeconds = nil
    world.fill { _ in 0 }
    world.run(seconds: 160) {
      guard world.second.isMultiple(of: 4) else { return }
      let freeBefore = world.freeBytes[0]
      world.upload(to: 0)
      world.unwrittenBytes = freeBefore - world.freeBytes[0]
    }
    #expect(world.evictedBytes <= world.allowedWasteBytes)
    #expect(world.isStalled)
  }

  @Test("Neither free inodes nor a growing log make up for blocks that stay", arguments: seeds)
  func heldBlocks(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.reportsInodes = true
    world.addServer(onDisk: 0, freePercent: world.draw(5...14))
    world.addServer(onDisk: 1, freePercent: 50)
    world.servers[0].releaseSeconds = nil
    world.fill { _ in 0 }
    world.run(seconds: 180) { world.freeBytes[0] -= world.meanBlobBytes / 40 }
    // Once the log has written as much as a step has taken, that step may have helped.
    #expect(world.evictedBytes <= world.allowedWasteBytes + 2 * 180 * world.meanBlobBytes / 40)
    for _ in 0..<30 where !world.isStalled { world.run(seconds: 1) }
    #expect(world.isStalled)
  }

  @Test("Entries whose blobs were lost with a volume do not keep the new volume full", arguments: seeds)
  func lostVolume(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: world.draw(70...100))
    world.servers[0].countsDeletions = true
    world.fill { _ in ServerWorld.nobody }
    while world.upload(to: 0) {}
    world.run(seconds: 60)
    #expect(world.freeBytes[0] >= ServerWorld.floorBytes / 2)
    #expect(world.freeBytes[0] < ServerWorld.floorBytes * 3 / 2)
    #expect(!world.isStalled)
  }

  @Test("A sole server below its hard mark never waits for more than 30 seconds", arguments: seeds)
  func urgent(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: world.draw(0...7))
    world.servers[0].releaseSeconds = nil
    world.fill { _ in 0 }
    world.run(seconds: 300)
    #expect(zip([0] + world.roundSeconds, world.roundSeconds).allSatisfy { $1 - $0 <= 30 })
    #expect(world.live.count * 8 <= world.blobCount)
    #expect(world.isStalled || world.live.isEmpty)
  }

  /// Half of the servers send no `deleted`. 100 % is a replaced volume.
  @Test("Lost blobs cost no upload, and few other blobs", arguments: seeds, [3, 25, 100])
  func lostBlobs(seed: UInt64, percent: Int) throws {
    for blobCounts in [10...10, 11...400] {
      let world = try ServerWorld(seed: seed, blobCounts: blobCounts)
      world.addServer(onDisk: 0, freePercent: world.draw(15...30))
      world.fill { _ in 0 }
      world.loseBlobs(percent: percent)
      let uploadsPerSecond = world.draw(1...10)
      var lastUploadSecond = 0
      var longestWaitSeconds = 0
      var mostFreeBytes: Int64 = 0
      while world.evictedBytes < ServerWorld.diskBytes, longestWaitSeconds < Self.uploadPatienceSeconds {
        world.run(seconds: 1) {
          if !world.evicted.isEmpty { mostFreeBytes = max(mostFreeBytes, world.freeBytes[0]) }
          let storedCount = (0..<uploadsPerSecond).count { _ in world.upload(to: 0) }
          world.servers[0].awaitedBytes = storedCount < uploadsPerSecond ? world.meanBlobBytes : 0
          if storedCount > 0 { lastUploadSecond = world.second }
          longestWaitSeconds = max(longestWaitSeconds, world.second - lastUploadSecond)
        }
      }
      #expect(longestWaitSeconds < Self.uploadPatienceSeconds)
      // The last step for lost blobs may take others in their place.
      #expect(mostFreeBytes <= ServerWorld.floorBytes * 3 / 2 + 3 * world.meanBlobBytes)
      #expect(!world.isStalled)
    }
  }

  @Test("A rescued blob costs nothing, also in a cache of ten", arguments: seeds, [false, true])
  func rescues(seed: UInt64, isAlone: Bool) throws {
    for blobCounts in [10...10, 11...400] {
      let world = try ServerWorld(seed: seed, blobCounts: blobCounts)
      world.addServer(onDisk: 0, freePercent: world.draw(0...14))
      if !isAlone { world.addServer(onDisk: 1, freePercent: 50) }
      world.fill { _ in 0 }
      world.rescueCount = world.draw(1...3)
      world.run(seconds: 60)
      expectFreed(world)
    }
  }

  @Test("A server that keeps every blob is reported until it deletes one", arguments: seeds, [false, true])
  func keepsAll(seed: UInt64, isAlone: Bool) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: world.draw(0...7))
    if !isAlone { world.addServer(onDisk: 1, freePercent: 50) }
    world.fill { _ in 0 }
    world.rescueCount = .max
    world.run(seconds: 20)
    #expect(world.isDefeatedByKeptBlobs)
    world.run(seconds: 100)
    #expect(world.sequence <= 8 * world.blobCount, "each blob is asked for after a pause")
    world.rescueCount = 0
    world.run(seconds: 30)
    #expect(world.freeBytes[0] >= ServerWorld.floorBytes / 2)
    #expect(!world.isStalled)
  }

  enum Ownership: CaseIterable {
    case none, newest, oldest, mixed
  }

  @Test(
    "A full disk costs another server a tenth in an hour, beyond what uploads push out",
    arguments: Set(seeds + misleadingSeeds))
  func bystander(seed: UInt64) throws {
    let ofFullServer = Ownership.allCases[Int(seed) % Ownership.allCases.count]
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: world.draw(0...5))
    world.addServer(onDisk: 1, freePercent: 50)
    world.fill { number in
      switch ofFullServer {
      case .none: 1
      case .newest: number > world.blobCount / 2 ? 0 : 1
      case .oldest: number < world.blobCount / 8 ? 0 : 1
      case .mixed: world.draw(0...1)
      }
    }
    let filledBytes = world.live.reduce(0) { $0 + $1.bytes }
    let receiver = world.draw(0...1)
    world.run(seconds: Self.hour) { if world.second < world.blobCount / 4 { world.upload(to: receiver) } }
    // A step that frees half of its size has helped, so it may cost the other server as much as it frees.
    let ownBytes = world.evicted.reduce(0) { $0 + ($1.owner == 0 ? $1.bytes : 0) }
    // Uploads to the other disk look like freed space. If they have half the size of the first step, a second one follows.
    let secondStepBytes = receiver == 1 ? filledBytes / 16 : 0
    #expect(world.evictedBytes - ownBytes <= world.allowedWasteBytes + ownBytes + secondStepBytes)
    // A probe that has just helped ends the fault until the next ones have failed.
    for _ in 0..<120 where !world.isStalled { world.run(seconds: 1) }
    #expect(world.isStalled == (world.freeBytes[0] < ServerWorld.floorBytes))
  }

  enum Company: CaseIterable {
    case alone, withoutSizes, onSameDisk, idleServer
  }

  @Test("Uploads that take the freed space at once do not slow the evictions", arguments: seeds, Company.allCases)
  func fastUploads(seed: UInt64, company: Company) throws {
    let world = try ServerWorld(seed: seed)
    world.reportsSizes = company != .withoutSizes
    world.addServer(onDisk: 0, freePercent: 0)
    if company == .onSameDisk { world.addServer(onDisk: 0, freePercent: 0) }
    if company == .idleServer {
      world.addServer(onDisk: 1, freePercent: 96)
      // Nothing else says which of the two has got the uploads.
      world.servers[0].countsDeletions = true
    }
    let owners = company == .onSameDisk ? 0...1 : 0...0
    world.fill { _ in world.draw(owners) }
    world.run(seconds: 60) { while world.upload(to: world.draw(owners)) {} }
    // A round frees half of the minimum, and there is one at least every other second.
    #expect(world.evictedBytes > 20 * ServerWorld.floorBytes / 2)
    #expect(!world.isStalled)
  }

  @Test("A server that counts its deletions is freed while another program fills its disk", arguments: seeds)
  func otherWriter(seed: UInt64) throws {
    let world = try ServerWorld(seed: seed)
    world.addServer(onDisk: 0, freePercent: 14)
    world.servers[0].countsDeletions = true
    world.fill { _ in 0 }
    world.run(seconds: 12) { world.freeBytes[0] -= min(world.freeBytes[0], Int64(world.draw(0...40)) * 1_000_000) }
    world.run(seconds: 60)
    expectFreed(world)
  }
}
