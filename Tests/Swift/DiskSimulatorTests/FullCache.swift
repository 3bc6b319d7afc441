import Primitives

/// A cache that is full, with steady uploads that wait for room as those of the shipped server do. Shares are those of a disk.
final class FullCache {
  struct Setup {
    var minimumPercent: Int64 = 15
    var uploadSharePerSecond = 0.001
    var blobShare = 0.0003
    var idleSeconds = 9_999
    var seconds = 300
    /// The owners of the first blobs, and of the uploads.
    var owners = [0]
    var uploaders: [Int]?
    /// Changes the world, which has one server so far.
    var prepare: (ServerWorld) -> Void = { _ in }
    /// Is called each second, before the uploads.
    var event: (FullCache) -> Void = { _ in }
  }

  private struct Upload {
    let owner: Int
    let bytes: Int64
    let second: Int
  }

  private static let patienceSeconds = 20
  private static let hotCount = 20

  let world: ServerWorld
  private(set) var failedCount = 0
  private(set) var triedCount = 0
  /// The number of seconds in which the disk counted as stalled.
  private(set) var stalledSeconds = 0
  private let setup: Setup
  private var waiting: [Upload] = []
  private var arrivals = 0.0
  private var firstCounts: [Int: Int] = [:]
  private var hotCount = 0

  init(_ setup: Setup, seed: UInt64, countsDeletions: Bool) throws {
    self.setup = setup
    world = try ServerWorld(seed: seed, size: "free=\(setup.minimumPercent)%")
    world.addServer(onDisk: 0, freePercent: 100)
    setup.prepare(world)
    for place in world.servers.indices {
      world.servers[place].countsDeletions = countsDeletions
      if world.servers[place].reportSeconds != nil { world.servers[place].reportSeconds = 1 }
    }
    fill()
  }

  /// The blobs that this owner has, as a share of its first ones.
  func leftShare(of owner: Int) -> Double {
    Double([world.live, world.hot].joined().count { $0.owner == owner }) / Double(firstCounts[owner] ?? 1)
  }

  var hasBlobsInUse: Bool { world.hot.count == hotCount }

  func run() {
    for _ in 0..<setup.seconds {
      arrivals += setup.uploadSharePerSecond / setup.blobShare * Double(world.draw(50...150)) / 100
      let count = Int(arrivals)
      arrivals -= Double(count)
      let earlyCount = world.draw(0...count)
      world.run(seconds: 1) {
        setup.event(self)
        upload(earlyCount)
      } lateUploads: {
        upload(count - earlyCount)
      }
      let late = waiting.prefix { $0.second < world.second - Self.patienceSeconds }.count
      waiting.removeFirst(late)
      failedCount += late
      if world.isStalled { stalledSeconds += 1 }
    }
  }

  /// Another program writes so many per cent of the first disk, from the fifth second on.
  func write(percent: Int64, inSeconds seconds: Int = 1) {
    guard (5..<5 + seconds).contains(world.second) else { return }
    world.freeBytes[0] -= min(world.freeBytes[0], ServerWorld.diskBytes / 100 * percent / Int64(seconds))
  }

  func add(uploadOfBytes bytes: Int64, to owner: Int) {
    waiting.append(Upload(owner: owner, bytes: bytes, second: world.second))
    triedCount += 1
  }

  var awaitedBytes: Int64 { waiting.reduce(0) { $0 + $1.bytes } }

  private func drawBytes() -> Int64 {
    Int64(Double(ServerWorld.diskBytes) * setup.blobShare / world.blockShare) * Int64(world.draw(25...175)) / 100
  }

  private func fill() {
    let room = ServerWorld.diskBytes - ServerWorld.diskBytes / 100 * setup.minimumPercent * 6 / 5
    var used = Dictionary(uniqueKeysWithValues: setup.owners.map { ($0, Int64(0)) })
    while let owner = setup.owners.filter({ used[$0, default: 0] < room }).randomElement(using: &world.random) {
      let bytes = drawBytes()
      used[owner, default: 0] += world.blocks(ofBytes: bytes)
      world.list(bytes: bytes, owner: owner, idleSeconds: setup.idleSeconds)
      firstCounts[owner, default: 0] += 1
    }
    for (owner, bytes) in used {
      let disks = owner == ServerWorld.everybody ? Array(world.freeBytes.indices) : [world.servers[owner].disk]
      for disk in disks { world.freeBytes[disk] -= bytes }
    }
    hotCount = min(Self.hotCount, world.live.count / 3)
    world.keepUsing(hotCount)
  }

  private func upload(_ count: Int) {
    let owners = setup.uploaders ?? setup.owners
    for _ in 0..<count { add(uploadOfBytes: drawBytes(), to: owners[world.draw(0...owners.count - 1)]) }
    var blocked: Set<Int> = []
    waiting.removeAll { upload in
      if !blocked.contains(upload.owner), world.upload(to: upload.owner, bytes: upload.bytes) { return true }
      blocked.insert(upload.owner)
      return false
    }
  }
}
