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
    /// It answers `nak` until this second.
    var postponesUntil = 0
    /// The time until its disk shows a deletion; nil for never.
    var releaseSeconds: Int? = 0
    fileprivate var deletedBytes: Int64 = 0
    fileprivate var owed: [Blob] = []
  }

  struct Blob {
    let key: Bytes
    let bytes: Int64
    let owner: Int
    let usedSecond: Int
  }

  static let diskBytes: Int64 = 1_000_000_000
  static let floorBytes = diskBytes / 100 * 15

  var random: SeededGenerator
  var servers: [Server] = []
  var freeBytes: [Int64] = []
  var reportsSizes = true
  /// The servers refuse to delete this blob for ever.
  var stuckKey: Bytes?
  let blobCount: Int
  private(set) var live: [Blob] = []
  private(set) var evicted: [Blob] = []
  private(set) var second = 0
  private var releases: [Int: [(disk: Int, bytes: Int64)]] = [:]
  private var liveAmount = EntryAmount()
  private var book = DiskBook()
  private let rules: CacheRules

  init(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    blobCount = Int.random(in: 60...400, using: &random)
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
      if let delay = server.releaseSeconds { releases[second + delay, default: []].append((server.disk, blob.bytes)) }
    }
    servers[place].owed = server.owed.filter { $0.key == stuckKey }
  }

  private func report(from place: Int) {
    let server = servers[place]
    var report = JanitorReport(cache: "c", root: "", layout: "")
    report.isOfServer = true
    report.fits = true
    report.disk = .init(id: "", freeBytes: freeBytes[server.disk], totalBytes: Self.diskBytes, trashBytes: 0)
    report.deletedBytes = server.countsDeletions ? server.deletedBytes : nil
    var facts = DiskBook.CacheFacts()
    facts.live = liveAmount
    facts.subscriberCount = servers.count
    facts.isShort = report.disk?.isShort(under: rules.policy) == true
    for blob in server.owed { facts.postponed += amount(of: blob) }
    // A new connection must not renew the budget.
    if second % 100 == 0 { book.forget("s\(place)") }
    book.take(report, from: "s\(place)", workedThrough: UInt64(evicted.count), cache: facts, at: Int64(second) * 1_000)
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
      for blob in live where keys.contains(blob.key) {
        evicted.append(blob)
        round.evicted += amount(of: blob)
        for place in servers.indices { servers[place].owed.append(blob) }
      }
      live.removeAll { keys.contains($0.key) }
    }
    liveAmount = liveAmount - round.evicted
    book.note(round, for: shortage, through: ["c": UInt64(evicted.count)])
  }
}
