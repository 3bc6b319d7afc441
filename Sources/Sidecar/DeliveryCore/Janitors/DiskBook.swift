import Primitives
import SidecarCore
import SpaceRule

/// The latest reports of the janitors about their directories, and the evictions that the free-space floors require.
///
/// Never evicts more than needed, however long deletions take. Files in a janitor's trash count as free. After entries
/// have been evicted for a disk, no more are until its janitors have processed all of them and measured the disk again.
/// `DiskLimit` has the rule for the disks of users' own servers.
package struct DiskBook: Sendable {
  struct Source: Hashable, Sendable {
    let subscriber: String
    let cache: String
  }

  /// What the sidecar knows about a cache when a server reports its disk.
  package struct CacheFacts: Hashable, Sendable {
    /// See `SubscriberState.postponed(in:)`.
    package var postponed = EntryAmount()
    /// Names the server, if it has several subscribers: the callbacks of one socket.
    package var server: String?
    /// The reported disk has less free than the policy asks for.
    package var isShort = false
    /// See `CallbackReport.listedBytes`.
    package var listedBytes: Int64?

    package init() {}
  }

  /// A cache at this moment.
  package struct CacheSize: Hashable, Sendable {
    package var totals = CacheTotals()
    /// See `TotalsBook.found` and `TotalsBook.rescued`.
    package var found = EntryAmount()
    package var rescued = EntryAmount()
    /// The subscribers that are connected now, without those that have reported a short disk to another sidecar.
    package var subscribers: Set<String> = []

    package init() {}

    package init(of cache: String, in book: TotalsBook) {
      totals = book.totals[cache]?.withoutNegatives ?? CacheTotals()
      found = book.found[cache] ?? EntryAmount()
      rescued = book.rescued[cache] ?? EntryAmount()
    }

    mutating func add(_ other: CacheSize) {
      totals.add(other.totals)
      found += other.found
      rescued += other.rescued
    }
  }

  package struct Measurement: Hashable, Sendable {
    package var report: JanitorReport
    /// The janitor has answered every eviction up to this sequence number.
    package var workedThrough: UInt64
    package var toldAtMilliseconds: Int64
    var cache: CacheFacts
    /// Empty for a janitor.
    var history: DiskHistory
    /// See `DiskVerdict.company`.
    package var company: [String] = []

    /// A server that polls has no connection whose end would remove its report.
    package func isOfSilentServer(at now: Int64) -> Bool {
      report.isOfServer && now - toldAtMilliseconds >= DiskBook.freshMilliseconds
    }
  }

  private struct Round {
    /// The sequence number of its last eviction.
    var through: UInt64
    var mostUnsized: Int
  }

  /// Older reports are ignored.
  package static let freshMilliseconds: Int64 = 30_000
  /// How many entries without a size the first round evicts. Each round that was not enough doubles it, up to
  /// `manyUnsized`.
  static let fewUnsized = 8
  static let manyUnsized = 65_536
  /// Evictions free 1/8 of the floor more than required, so that not every upload starts the next round.
  static let slackShare: Int64 = 8
  /// No compression explains blobs that are so many times what their disk holds.
  package static let misplacedFactor: Int64 = 8

  private var measurements: [Source: Measurement] = [:]
  private var servers = ServerDisks()
  /// By resource and disk.
  private var rounds: [DiskResource: [String: Round]] = [:]

  package init() {}

  package mutating func take(
    _ report: JanitorReport, from subscriber: String, workedThrough: UInt64?, cache: CacheFacts = CacheFacts(),
    at now: Int64
  ) {
    let source = Source(subscriber: subscriber, cache: report.cache)
    guard let workedThrough = workedThrough ?? measurements[source]?.workedThrough else { return }
    var history = measurements.removeValue(forKey: source)?.history ?? DiskHistory()
    if report.isOfServer, let disk = report.disk { history.add(disk, at: now) }
    var measurement = Measurement(
      report: report, workedThrough: workedThrough, toldAtMilliseconds: now, cache: cache, history: history)
    if isOfWrongDisk(measurement, at: now) {
      measurement.report.fits = false
      measurement.cache.isShort = false
    }
    measurements[source] = measurement
  }

  /// The lists of all caches count for which the server names this folder. The entries do not: their blobs may be lost, and
  /// then they have to go.
  private func isOfWrongDisk(_ new: Measurement, at now: Int64) -> Bool {
    guard new.report.isOfServer, let server = new.cache.server, let disk = new.report.disk else { return false }
    let neighbours = measurements.values.filter {
      $0.cache.server == server && $0.report.root == new.report.root && isFresh($0, now)
    }
    let listedBytes: Int128 = (neighbours + [new]).reduce(0) { $0 + Int128($1.cache.listedBytes ?? 0) }
    return listedBytes >= Int128(disk.totalBytes) * Int128(Self.misplacedFactor)
  }

  package mutating func forget(_ subscriber: String) {
    measurements = measurements.filter { $0.key.subscriber != subscriber }
  }

  /// The janitors and servers of one cache, by subscriber.
  package func measurements(of cache: String) -> [(subscriber: String, measurement: Measurement)] {
    var found = measurements.filter { $0.key.cache == cache }
    for (source, company) in servers.stalled where found[source]?.cache.isShort == true {
      found[source]?.report.disk?.isStalled = true
      found[source]?.company = company
    }
    return found.sorted { $0.key.subscriber < $1.key.subscriber }.map { ($0.key.subscriber, $0.value) }
  }

  /// The recent reports of the disks on which the sidecar keeps this cache's minimum.
  package func disks(of cache: String, at now: Int64) -> [JanitorReport.Disk] {
    let recent = measurements.values.filter { $0.report.cache == cache && isInForce($0, now) }
    return recent.filter { $0.report.duty != .janitor }.compactMap(\.report.disk)
  }

  /// The caches for which each server has recently reported a short disk, by subscriber.
  package func shortCaches(at now: Int64) -> [String: Set<String>] {
    var caches: [String: Set<String>] = [:]
    for (source, measurement) in measurements where measurement.report.isOfServer && isInForce(measurement, now) {
      if measurement.cache.isShort { caches[source.subscriber, default: []].insert(source.cache) }
    }
    return caches
  }

  /// Whether the disk of this cache has been measured recently.
  package func isMeasured(_ cache: String, at now: Int64) -> Bool {
    measurements.values.contains { $0.report.cache == cache && $0.report.disk != nil && isFresh($0, now) }
  }

  private func isFresh(_ measurement: Measurement, _ now: Int64) -> Bool {
    now - measurement.toldAtMilliseconds < Self.freshMilliseconds
  }

  private func isInForce(_ measurement: Measurement, _ now: Int64) -> Bool {
    isFresh(measurement, now) && !measurement.report.isOfWrongDisk
  }

  /// The space to free now, by disk. `floors` contains only caches that have a floor. The sidecars of a divided cache
  /// see the same disk, so each frees its part; `shares` says how a cache is divided. A server's disk waits until
  /// `sizes` has all its caches.
  package mutating func shortages(
    _ floors: [String: FreeSpaceFloor], of resource: DiskResource = .bytes, shares: [String: KeyShare] = [:],
    sizes: [String: CacheSize] = [:], at now: Int64
  ) -> [DiskShortage] {
    let fresh = measurements.filter { $0.value.report.disk != nil && isInForce($0.value, now) }
    let ofServers = servers.shortages(
      among: fresh.filter(\.value.report.isOfServer), of: resource, floors: floors, shares: shares, sizes: sizes,
      at: now)
    return shortages(ofJanitors: fresh.values.filter { !$0.report.isOfServer }, floors, resource, shares) + ofServers
  }

  private mutating func shortages(
    ofJanitors fresh: [Measurement], _ floors: [String: FreeSpaceFloor], _ resource: DiskResource,
    _ shares: [String: KeyShare]
  ) -> [DiskShortage] {
    let disks = Dictionary(grouping: fresh) { $0.report.disk?.id ?? "" }
    return disks.keys.sorted().compactMap { disk in
      guard let measurements = disks[disk], let needed = Self.needs(of: measurements, floors, resource, shares) else {
        return nil
      }
      if needed.isEmpty {
        rounds[resource]?[disk] = nil
        return nil
      }
      let round = rounds[resource]?[disk]
      if let round,
        measurements.contains(where: {
          needed[$0.report.cache] != nil && $0.workedThrough < round.through
        })
      {
        return nil
      }
      let mostUnsized = round.map { min(2 * $0.mostUnsized, Self.manyUnsized) } ?? Self.fewUnsized
      return DiskShortage(disk: disk, needed, of: resource, mostUnsized: mostUnsized)
    }
  }

  /// How much each cache on this disk has to free. Nil if the disk has not been measured.
  private static func needs(
    of measurements: [Measurement], _ floors: [String: FreeSpaceFloor], _ resource: DiskResource,
    _ shares: [String: KeyShare]
  ) -> [String: Missing]? {
    let latest = measurements.max { $0.toldAtMilliseconds < $1.toldAtMilliseconds }
    guard let newest = latest?.report.disk?.room(for: resource) else { return nil }
    // The other shares' trash is about as large as this one's.
    let trash: Int128 = measurements.reduce(0) { sum, measurement in
      let own: Int128 = measurement.report.disk?.room(for: resource)?.trash ?? 0
      let shareCount = Int128(shares[measurement.report.cache]?.count ?? 1)
      return sum + own * shareCount
    }
    let available = newest.available(withTrash: trash)
    var needed: [String: Missing] = [:]
    // If the janitor does not find the cache's files, evictions free nothing, and its directory may be on another disk.
    for report in measurements.map(\.report) where report.fits == true && report.duty != .janitor {
      let missing = Self.missing(for: floors[report.cache], available: available, total: newest.total)
      guard missing.amount > 0 else { continue }
      func ownPart(of amount: Int64) -> Int64 {
        let units = resource == .inodes ? (amount - 1) / max(1, report.disk?.inodes?.perEntry ?? 1) + 1 : amount
        return shares[report.cache]?.part(of: units) ?? units
      }
      let amount = ownPart(of: missing.amount)
      needed[report.cache] = Missing(
        amount: amount, slack: amount - ownPart(of: missing.amount - missing.slack),
        ofHardMark: missing.ofHardMark > 0 ? ownPart(of: missing.ofHardMark) : 0)
    }
    return needed
  }

  /// How much has to be freed on a disk. `slack` is the part that goes beyond the minimum.
  package struct Missing: Sendable {
    package var amount: Int64 = 0
    package var slack: Int64 = 0
    package var ofHardMark: Int64 = 0
  }

  /// The minimum with its margin.
  static func target(for minimum: Int64, ofDisk total: Int64) -> Int64 {
    minimum + min(minimum / slackShare, total - minimum)
  }

  /// Nothing is missing if the minimum is kept.
  package static func missing(for minimum: FreeSpaceFloor?, available: Int64, total: Int64) -> Missing {
    guard let minimum, case let floor = minimum.bytes(ofDisk: total), available < floor else { return Missing() }
    let target = target(for: floor, ofDisk: total)
    let hardMark = minimum.hardMark(ofDisk: total)
    var missing = Missing(amount: Int64(clamping: Int128(target) - Int128(available)), slack: max(0, target - floor))
    guard available < hardMark else { return missing }
    missing.ofHardMark = hardMark + hardMark / slackShare - available
    return missing
  }

  /// Records what has been evicted from each cache for this shortage, up to this sequence number. A cache that had no victims
  /// is left out.
  package mutating func note(_ evicted: [String: EntryAmount], for shortage: DiskShortage, through: UInt64) {
    if !shortage.servers.isEmpty { return servers.note(evicted, for: shortage, through: through) }
    guard !evicted.isEmpty else { return }
    rounds[shortage.resource, default: [:]][shortage.disk] = Round(through: through, mostUnsized: shortage.mostUnsized)
  }
}

extension DiskShortage {
  init(disk: String, _ needed: [String: DiskBook.Missing], of resource: DiskResource, mostUnsized: Int) {
    self.init(disk: disk, neededBytes: needed.mapValues(\.amount), mostUnsized: mostUnsized)
    self.resource = resource
    slackBytes = needed.mapValues(\.slack)
    hardMarkBytes = needed.mapValues(\.ofHardMark)
  }
}

extension JanitorReport.Disk {
  /// Whether less than half of a minimum is free. The trash counts as free.
  package func isBelowHardMark(under policy: CachePolicy) -> Bool {
    DiskResource.allCases.contains { missing($0, under: policy).ofHardMark > 0 }
  }

  func missing(_ resource: DiskResource, under policy: CachePolicy) -> DiskBook.Missing {
    guard let room = room(for: resource) else { return DiskBook.Missing() }
    return DiskBook.missing(for: resource.floor(of: policy), available: room.available, total: room.total)
  }

  /// How many bytes are free beyond the minimum; nil if the policy has none.
  package func spareBytes(under policy: CachePolicy) -> Int64? {
    policy.freeSpace.map { freeWithTrashBytes &- $0.bytes(ofDisk: totalBytes) }
  }

  /// Whether a cache of this size will soon need evictions for the disk.
  package func isNearMinimum(under policy: CachePolicy, _ totals: CacheTotals) -> Bool {
    DiskResource.allCases.contains { resource in
      guard let room = room(for: resource), let floor = resource.floor(of: policy) else { return false }
      let bytes = totals.hasSizes ? totals.liveBytes : room.total - room.free
      let size = resource == .bytes ? bytes : totals.liveEntries
      return IdleOrder.isNear(room: Double(room.free - floor.bytes(ofDisk: room.total)), size: Double(size))
    }
  }

  /// Whether less is free than the policy asks for.
  package func isShort(under policy: CachePolicy) -> Bool {
    DiskResource.allCases.contains { resource in
      room(for: resource).map { $0.free < resource.floor(of: policy)?.bytes(ofDisk: $0.total) ?? 0 } == true
    }
  }
}
