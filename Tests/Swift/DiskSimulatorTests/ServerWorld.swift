import DeliveryCore
import Primitives
import SidecarCore

/// Cache servers and their disks around the real `DiskBook`, `SpaceSelection`, `KeptBlobs` and `DiskEvictions`. A step is one
/// second. `ServerWorld+Sidecars` has the sidecars' part.
final class ServerWorld {
  struct Server {
    var disk = 0
    var sidecar = 0
    /// It sends `deleted`.
    var countsDeletions = false
    /// Nil if it does not report.
    var reportSeconds: Int? = 1
    /// Nil while it runs.
    var stopSecond: Int?
    /// Between two measurements, it repeats the last one.
    var measureSeconds = 1
    /// `deleted` shows a deletion only when the disk does.
    var countsLate = false
    /// It answers `nak` until this second.
    var postponesUntil = 0
    /// The time until its disk shows a deletion; nil for never.
    var releaseSeconds: Int? = 0
    /// An upload that waits for room. The shipped server subtracts it from the free space, and reports at each try.
    var awaitedBytes: Int64 = 0
    var deletedBytes: Int64 = 0
    var lastReport: JanitorReport?
    var owed: [(blob: Blob, sequence: UInt64)] = []
    /// The evictions that it was spared.
    var spared: [Blob] = []
  }

  struct Blob {
    let key: Bytes
    let bytes: Int64
    let cache: Int
    var owner: Int
    var usedSecond: Int
    var generation: UInt64 = 1
    /// Its server answers 409.
    var isKept = false
    /// A pinned entry refers to it, which a limit finds out only at its turn.
    var isNeeded = false
  }

  static let diskBytes: Int64 = 1_000_000_000
  static let floorBytes = diskBytes / 100 * 15
  /// The owner of a lost blob.
  static let nobody = -1
  /// The owner of a blob that each server has.
  static let everybody = -2

  var random: SeededGenerator
  var servers: [Server] = []
  var freeBytes: [Int64] = []
  var reportsSizes = true
  /// The servers on one disk have the same folder, so the first of them deletes a blob.
  var sharesStores = false
  /// Further subscribers, which only acknowledge.
  var engineCount = 0
  /// A blob takes this many times its size on a disk.
  var blockShare = 1.0
  /// Each eviction frees an inode at once, even if the blocks stay.
  var reportsInodes = false
  var inodeCount: Int64 = 1_000_000
  /// Uploads that are registered already, and that the next report does not show yet.
  var unwrittenBytes: Int64 = 0
  /// The servers refuse to delete this blob for ever.
  var stuckKey: Bytes?
  /// So many of the next victims get a hit before their deletion.
  var rescueCount = 0
  /// So many of a hundred victims take a referrer along.
  var cascadePercent = 0
  /// The cache of the next blobs, by its place in `rules`.
  var cacheOfUploads = 0
  /// The free space of a volume that only the second cache has, and that has the size of the others. Nil if there is none.
  var secondVolumeFreeBytes: Int64?
  /// The second cache gets only the reports of each such second.
  var secondCacheReportSeconds = 1
  let blobCount: Int
  /// In the order of use.
  var live: ArraySlice<Blob> = []
  /// They are used every second, and come after `live`.
  var hot: ArraySlice<Blob> = []
  var evicted: [Blob] = []
  private(set) var second = 0
  var sequence: UInt64 = 0
  var roundSeconds: [Int] = []
  var sidecars = [Sidecar()]
  var sizes: [DiskBook.CacheSize]
  var news = LimitNews()
  let rules: [CacheRules]
  private var releases: [Int: [(server: Int, bytes: Int64)]] = [:]
  private var deletedKeys: Set<Bytes> = []
  private var keyCount = 0
  private var uploadedBytes: Int64 = 0

  init(seed: UInt64, blobCounts: ClosedRange<Int> = 60...400, size: String = "free=15%", cacheCount: Int = 1) throws {
    var random = SeededGenerator(seed: seed)
    blobCount = Int.random(in: blobCounts, using: &random)
    self.random = random
    rules = try (0..<cacheCount).map { CacheRules(policy: try CachePolicy(flag: "c\($0):size=\(size)")) }
    sizes = rules.map { _ in DiskBook.CacheSize() }
  }

  var now: Int64 { Int64(second) * 1_000 }
  var meanBlobBytes: Int64 { Self.diskBytes / 2 / Int64(blobCount) }
  var evictedBytes: Int64 { evicted.reduce(0) { $0 + $1.bytes } }
  /// A tenth of what `fill` adds, and what uploads push out. The last of these may take a whole blob.
  var allowedWasteBytes: Int64 {
    let filledBytes = [live, hot, evicted[...]].joined().reduce(0) { $0 + $1.bytes } - uploadedBytes
    return filledBytes / 10 + (uploadedBytes > 0 ? uploadedBytes + 2 * meanBlobBytes : 0)
  }
  var freeInodes: Int64 { inodeCount - Int64(live.count + hot.count + servers[0].owed.count) }

  func draw(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }

  func addServer(onDisk disk: Int, freePercent: Int, atSidecar sidecar: Int = 0) {
    if disk == freeBytes.count { freeBytes.append(Self.diskBytes / 100 * Int64(freePercent)) }
    if sidecar == sidecars.count { sidecars.append(Sidecar()) }
    var server = Server(disk: disk, sidecar: sidecar)
    server.countsDeletions = draw(0...1) == 1
    server.reportSeconds = draw(1...2)
    servers.append(server)
  }

  /// Adds the blobs of yesterday, which have the size of half a disk.
  func fill(owner: (Int) -> Int) {
    for number in 0..<blobCount { register(bytes: drawSize(), owner: owner(number), usedSecond: number - 86_400) }
  }

  /// Adds a blob that is on the disks already. Its entry comes from a listing.
  func list(bytes: Int64, owner: Int, idleSeconds: Int) {
    register(bytes: bytes, owner: owner, usedSecond: second - idleSeconds)
    sizes[cacheOfUploads].found += amount(of: live[live.endIndex - 1])
    if idleSeconds > 0, second > 0 { live.sort { $0.usedSecond < $1.usedSecond } }
  }

  /// From now on, the newest blobs are used all the time.
  func keepUsing(_ count: Int) {
    hot = live.suffix(count)
    live.removeLast(count)
  }

  /// The server returns, and lists the blobs that it was spared.
  func start(_ place: Int) {
    servers[place].stopSecond = nil
    for blob in exchange(&servers[place].spared, with: []) where blob.owner == place {
      list(bytes: blob.bytes, owner: place, idleSeconds: 0)
    }
  }

  func blocks(ofBytes bytes: Int64) -> Int64 { Int64(Double(bytes) * blockShare) }

  /// Removes the first server's oldest blobs, and leaves their entries.
  func loseBlobs(percent: Int) {
    for place in live.indices.prefix(max(1, live.count * percent / 100)) {
      live[place].owner = Self.nobody
      freeBytes[0] += blocks(ofBytes: live[place].bytes)
    }
  }

  /// Returns false if the blob does not fit.
  @discardableResult
  func upload(to owner: Int, bytes given: Int64? = nil) -> Bool {
    let bytes = given ?? drawSize()
    let disks = owner == Self.everybody ? freeBytes.indices : servers[owner].disk..<servers[owner].disk + 1
    guard disks.allSatisfy({ freeBytes[$0] >= blocks(ofBytes: bytes) }) else { return false }
    for disk in disks { freeBytes[disk] -= blocks(ofBytes: bytes) }
    register(bytes: bytes, owner: owner, usedSecond: second)
    uploadedBytes += bytes
    return true
  }

  /// `uploads` comes between the deletions and the reports, so that it can take the freed space unseen. `lateUploads` comes
  /// between the reports and the sidecars' rounds.
  func run(seconds: Int, uploads: () -> Void = {}, lateUploads: () -> Void = {}) {
    for _ in 0..<seconds {
      second += 1
      let running = servers.indices.filter { servers[$0].stopSecond == nil && !sidecars[servers[$0].sidecar].isHung }
      for place in running.shuffled(using: &random) { delete(at: place) }
      for release in releases.removeValue(forKey: second) ?? [] {
        freeBytes[servers[release.server].disk] += blocks(ofBytes: release.bytes)
        if servers[release.server].countsLate { servers[release.server].deletedBytes += release.bytes }
      }
      uploads()
      for place in running {
        guard let pause = servers[place].reportSeconds else { continue }
        if second.isMultiple(of: pause) || servers[place].awaitedBytes > 0 { report(from: place) }
      }
      lateUploads()
      for place in sidecars.indices where !sidecars[place].isHung { look(at: place) }
    }
  }

  private func drawSize() -> Int64 { meanBlobBytes * Int64(draw(70...130)) / 100 }

  func amount(of blob: Blob) -> EntryAmount { EntryAmount(entries: 1, bytes: reportsSizes ? blob.bytes : 0) }

  func record(of blob: Blob) -> EntryRecord {
    EntryRecord(
      generation: blob.generation, sizeBytes: amount(of: blob).bytes, registeredAtMilliseconds: 0, ttlMilliseconds: 1)
  }

  private func register(bytes: Int64, owner: Int, usedSecond: Int) {
    keyCount += 1
    let key = Bytes(withUnsafeBytes(of: keyCount.bigEndian, Array.init))
    let blob = Blob(key: key, bytes: bytes, cache: cacheOfUploads, owner: owner, usedSecond: usedSecond)
    live.append(blob)
    sizes[blob.cache].totals.add(record(of: blob))
  }

  private func delete(at place: Int) {
    let server = servers[place]
    guard second >= server.postponesUntil, !server.owed.isEmpty else { return }
    for (blob, _) in server.owed where blob.key != stuckKey && takes(blob, at: place) {
      if !server.countsLate { servers[place].deletedBytes += blob.bytes }
      if let delay = server.releaseSeconds { releases[second + delay, default: []].append((place, blob.bytes)) }
    }
    servers[place].owed = server.owed.filter { $0.blob.key == stuckKey }
  }

  /// Whether this server finds the blob in its store.
  private func takes(_ blob: Blob, at place: Int) -> Bool {
    guard sharesStores, blob.owner >= 0 else { return blob.owner == place || blob.owner == Self.everybody }
    return servers[blob.owner].disk == servers[place].disk && deletedKeys.insert(blob.key).inserted
  }

  private func report(from place: Int) {
    let server = servers[place]
    var report = JanitorReport(cache: "", root: "", layout: "")
    report.isOfServer = true
    report.fits = true
    let free = max(0, freeBytes[server.disk] + exchange(&unwrittenBytes, with: 0) - server.awaitedBytes)
    report.disk = .init(id: "", freeBytes: free, totalBytes: Self.diskBytes, trashBytes: 0)
    if reportsInodes { report.disk?.inodes = .init(free: freeInodes, total: inodeCount, trash: 0, perEntry: 1) }
    report.deletedBytes = server.countsDeletions ? server.deletedBytes : nil
    if second % server.measureSeconds != 0, let last = server.lastReport { report = last }
    servers[place].lastReport = report
    for cache in rules.indices where cache == 0 || second == 1 || second.isMultiple(of: secondCacheReportSeconds) {
      take(report, of: cache, from: place)
      // The first cache's report has all deletions.
      report.deletedBytes = report.deletedBytes.map { _ in 0 }
      if let secondVolumeFreeBytes { report.disk?.freeBytes = secondVolumeFreeBytes }
    }
  }
}
