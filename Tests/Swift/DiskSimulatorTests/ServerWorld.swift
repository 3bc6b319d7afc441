import DeliveryCore
import Primitives
import SidecarCore

/// Cache servers and their disks around the real `DiskBook`, `SpaceSelection` and `RoundLimit`. A step is one second.
final class ServerWorld {
  struct Server {
    var disk = 0
    /// It sends `deleted`, which the servers of release 0.9 do not.
    var countsDeletions = false
    var reportSeconds = 1
    /// Between two measurements, it repeats the last one.
    var measureSeconds = 1
    /// It answers `gone` also for a blob that it did not have.
    var saysGoneAlways = false
    /// It answers `nak` until this second.
    var postponesUntil = 0
    /// The time until its disk shows a deletion; nil for never.
    var releaseSeconds: Int? = 0
    /// An upload that waits for room. The shipped server subtracts it from the free space.
    var awaitedBytes: Int64 = 0
    fileprivate var deletedBytes: Int64 = 0
    fileprivate var goneAnswerCount = 0
    fileprivate var lastReport: JanitorReport?
    fileprivate var owed: [Blob] = []
  }

  struct Blob {
    let key: Bytes
    let bytes: Int64
    var owner: Int
    var usedSecond: Int
  }

  static let diskBytes: Int64 = 1_000_000_000
  static let floorBytes = diskBytes / 100 * 15
  /// The owner of a lost blob.
  static let nobody = -1

  var random: SeededGenerator
  var servers: [Server] = []
  var freeBytes: [Int64] = []
  var reportsSizes = true
  /// Each eviction frees an inode at once, even if the blocks stay.
  var reportsInodes = false
  /// Uploads that are registered already, and that the next report does not show yet.
  var unwrittenBytes: Int64 = 0
  /// The servers refuse to delete this blob for ever.
  var stuckKey: Bytes?
  /// So many of the next victims get a hit before their deletion.
  var rescueCount = 0
  let blobCount: Int
  private(set) var live: [Blob] = []
  private(set) var evicted: [Blob] = []
  private(set) var second = 0
  private var releases: [Int: [(disk: Int, bytes: Int64)]] = [:]
  private var liveAmount = EntryAmount()
  private var rescued = EntryAmount()
  private var sequence: UInt64 = 0
  private(set) var roundSeconds: [Int] = []
  private var book = DiskBook()
  private let rules: CacheRules

  init(seed: UInt64, blobCounts: ClosedRange<Int> = 60...400) throws {
    var random = SeededGenerator(seed: seed)
    blobCount = Int.random(in: blobCounts, using: &random)
    self.random = random
    rules = CacheRules(policy: try CachePolicy(flag: "c:size=free=15%"))
  }

  var meanBlobBytes: Int64 { Self.diskBytes / 2 / Int64(blobCount) }
  var evictedBytes: Int64 { evicted.reduce(0) { $0 + $1.bytes } }
  var isStalled: Bool { book.measurements(of: "c").contains { $0.measurement.report.disk?.isStalled == true } }

  func draw(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }

  func addServer(onDisk disk: Int, freePercent: Int) {
    if disk == freeBytes.count { freeBytes.append(Self.diskBytes / 100 * Int64(freePercent)) }
    var server = Server()
    server.disk = disk
    server.countsDeletions = draw(0...1) == 1
    server.reportSeconds = draw(1...2)
    servers.append(server)
  }

  /// Adds the blobs of yesterday, which have the size of half a disk.
  func fill(owner: (Int) -> Int) {
    for number in 0..<blobCount { register(bytes: drawSize(), owner: owner(number), usedSecond: number - 86_400) }
  }

  /// Removes the first server's oldest blobs, and leaves their entries.
  func loseBlobs(percent: Int) {
    for place in 0..<max(1, live.count * percent / 100) {
      live[place].owner = Self.nobody
      freeBytes[0] += live[place].bytes
    }
  }

  /// Returns false if the blob does not fit.
  @discardableResult
  func upload(to owner: Int) -> Bool {
    let bytes = drawSize()
    guard freeBytes[servers[owner].disk] >= bytes else { return false }
    freeBytes[servers[owner].disk] -= bytes
    register(bytes: bytes, owner: owner, usedSecond: second)
    return true
  }

  /// `uploads` comes between the deletions and the reports, so that it can take the freed space unseen.
  func run(seconds: Int, uploads: () -> Void = {}) {
    for _ in 0..<seconds {
      second += 1
      for place in servers.indices { delete(at: place) }
      for release in releases.removeValue(forKey: second) ?? [] { freeBytes[release.disk] += release.bytes }
      uploads()
      for place in servers.indices where second % servers[place].reportSeconds == 0 { report(from: place) }
      let floors = ["c": FreeSpaceFloor(.percent(15))]
      for shortage in book.shortages(floors, at: Int64(second) * 1_000) { evict(for: shortage) }
    }
  }

  private func drawSize() -> Int64 { meanBlobBytes * Int64(draw(70...130)) / 100 }

  private func amount(of blob: Blob) -> EntryAmount { EntryAmount(entries: 1, bytes: reportsSizes ? blob.bytes : 0) }

  private func register(bytes: Int64, owner: Int, usedSecond: Int) {
    let blob = Blob(key: Bytes("k\(live.count + evicted.count)"), bytes: bytes, owner: owner, usedSecond: usedSecond)
    live.append(blob)
    liveAmount += amount(of: blob)
  }

  private func delete(at place: Int) {
    let server = servers[place]
    guard second >= server.postponesUntil else { return }
    for blob in server.owed where blob.owner == place && blob.key != stuckKey {
      servers[place].deletedBytes += blob.bytes
      servers[place].goneAnswerCount += 1
      if let delay = server.releaseSeconds { releases[second + delay, default: []].append((server.disk, blob.bytes)) }
    }
    if server.saysGoneAlways { servers[place].goneAnswerCount += server.owed.count { $0.owner != place } }
    servers[place].owed = server.owed.filter { $0.key == stuckKey }
  }

  private func report(from place: Int) {
    let server = servers[place]
    var report = JanitorReport(cache: "c", root: "", layout: "")
    report.isOfServer = true
    report.fits = true
    let free = max(0, freeBytes[server.disk] + unwrittenBytes - server.awaitedBytes)
    unwrittenBytes = 0
    report.disk = .init(id: "", freeBytes: free, totalBytes: Self.diskBytes, trashBytes: 0)
    if reportsInodes {
      report.disk?.inodes = .init(free: 1_000_000 - liveAmount.entries, total: 1_000_000, trash: 0, perEntry: 1)
    }
    report.deletedBytes = server.countsDeletions ? server.deletedBytes : nil
    if second % server.measureSeconds != 0, let last = server.lastReport { report = last }
    servers[place].lastReport = report
    var facts = DiskBook.CacheFacts()
    facts.goneAnswerCount = server.goneAnswerCount
    facts.live = liveAmount
    facts.rescued = rescued
    facts.otherServerCount = servers.count - 1
    facts.isShort = report.disk?.isShort(under: rules.policy) == true
    for blob in server.owed { facts.postponed += amount(of: blob) }
    // A new connection must not renew the budget.
    if second % 100 == 0 { book.forget("s\(place)") }
    book.take(report, from: "s\(place)", workedThrough: sequence, cache: facts, at: Int64(second) * 1_000)
  }

  private func evict(for shortage: DiskShortage) {
    var selection = SpaceSelection(shortage, rules: ["c": rules])
    for blob in live {
      let record = EntryRecord(sizeBytes: amount(of: blob).bytes, registeredAtMilliseconds: 0, ttlMilliseconds: 1)
      let idle = Int64(second - blob.usedSecond) * 1_000
      selection.add(AgedEntry(key: blob.key, record: record, remainingMilliseconds: 1, idleMilliseconds: idle), of: "c")
    }
    var round = RoundLimit(selection.plan().victims, for: shortage, live: liveAmount)
    while let page = round.nextPage() {
      let keys = Set(page.map(\.key))
      let victims = live.filter { keys.contains($0.key) }
      live.removeAll { keys.contains($0.key) }
      for blob in victims {
        sequence += 1
        round.evicted += amount(of: blob)
        if rescueCount > 0 { rescue(blob) } else { deliver(blob) }
      }
    }
    if round.evicted.entries > 0 { roundSeconds.append(second) }
    book.note(round, for: shortage, through: ["c": sequence])
  }

  private func rescue(_ victim: Blob) {
    var blob = victim
    blob.usedSecond = second
    live.append(blob)
    rescued += amount(of: blob)
    rescueCount -= 1
  }

  private func deliver(_ blob: Blob) {
    evicted.append(blob)
    liveAmount = liveAmount - amount(of: blob)
    for place in servers.indices { servers[place].owed.append(blob) }
  }
}
