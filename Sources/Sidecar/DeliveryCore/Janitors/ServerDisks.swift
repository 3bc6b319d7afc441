import Primitives
import SidecarCore

/// The disks that users' own servers report. Each has a `DiskLimit` for its bytes, and one for its inodes.
struct ServerDisks: Sendable {
  typealias Measurements = [DiskBook.Source: DiskBook.Measurement]

  private struct Key: Hashable {
    let disk: String
    let resource: DiskResource
  }

  private struct Limit {
    var rule = DiskLimit()
    /// The disk as the rule has last seen it.
    var disk: ServerDisk
    var demand: DiskLimit.Demand?
    var company: Set<String> = []
  }

  /// What has been evicted from one cache for any of these disks.
  private struct Evictions {
    var all = EntryAmount()
    /// The rounds that a server may not have answered, each with its last sequence number.
    var rounds: [(amount: EntryAmount, through: UInt64)] = []
  }

  private static let memoryMilliseconds: Int64 = 86_400_000
  /// Beyond this number, the oldest rounds count as one.
  private static let maxRounds = 256

  /// They outlast a connection, or a server could renew its budget by connecting again.
  private var limits: [Key: Limit] = [:]
  private var evictions: [String: Evictions] = [:]

  var stalled: [(source: DiskBook.Source, company: [String])] {
    limits.values.filter(\.rule.isStalled).flatMap { limit in
      limit.disk.reports.map {
        (DiskBook.Source(subscriber: $0.subscriber, cache: $0.measurement.report.cache), limit.company.sorted())
      }
    }
  }

  /// At most one disk for each cache, because its evictions count for the others too.
  mutating func shortages(
    among measurements: Measurements, of resource: DiskResource,
    floors: [String: FreeSpaceFloor], shares: [String: KeyShare], sizes: [String: DiskBook.CacheSize], at now: Int64
  ) -> [DiskShortage] {
    let disks = Self.groups(in: measurements, resource, floors).compactMap {
      ServerDisk($0, resource, floors: floors, shares: shares, sizes: sizes)
    }
    limits = limits.filter { now - $0.value.disk.latest.toldAtMilliseconds < Self.memoryMilliseconds }
    for (key, limit) in limits where limit.disk.latest.isOfSilentServer(at: now) { limits[key]?.rule.end() }
    let demands = disks.compactMap { disk in
      demand(of: disk, among: measurements, sizes).map { (disk: disk, demand: $0) }
    }
    var served: Set<String> = []
    var shortages: [DiskShortage] = []
    for one in demands.sorted(by: { ($0.demand.recent, $0.demand.amount) > ($1.demand.recent, $1.demand.amount) }) {
      guard served.isDisjoint(with: one.disk.caches) else { continue }
      served.formUnion(one.disk.caches)
      shortages.append(one.disk.shortage(for: one.demand))
    }
    return shortages
  }

  /// `evicted` is by cache.
  mutating func note(_ evicted: [String: EntryAmount], for shortage: DiskShortage, through: UInt64) {
    for (cache, amount) in evicted where amount.entries > 0 {
      var known = evictions[cache] ?? Evictions()
      known.all += amount
      known.rounds.append((amount, through))
      if known.rounds.count > Self.maxRounds {
        let oldest = known.rounds.removeFirst()
        known.rounds[0].amount += oldest.amount
      }
      evictions[cache] = known
    }
    let key = Key(disk: shortage.disk, resource: shortage.resource)
    guard let limit = limits[key], let demand = limit.demand else { return }
    let sum = evicted.values.reduce(into: EntryAmount(), +=)
    limits[key]?.rule.note(evicted: limit.disk.amount(of: sum), for: demand, through: through)
  }

  private mutating func demand(of disk: ServerDisk, among all: Measurements, _ sizes: [String: DiskBook.CacheSize])
    -> DiskLimit.Demand?
  {
    let key = Key(disk: disk.id, resource: disk.resource)
    var limit = limits[key] ?? Limit(disk: disk)
    defer { limits[key] = limit }
    let countsOtherwise = limit.disk.caches != disk.caches || limit.disk.countsEntries != disk.countsEntries
    if countsOtherwise { limit.rule.restart() }
    limit.disk = disk
    let isNews = limit.rule.reading?.atMilliseconds != disk.latest.toldAtMilliseconds
    if isNews {
      limit.company = Self.company(of: disk, among: all, sizes)
      limit.rule.take(reading(of: disk, among: all, hasCompany: !limit.company.isEmpty))
    }
    limit.demand = limit.rule.demand(of: disk.size)
    return limit.demand.flatMap { $0.amount > 0 ? $0 : nil }
  }

  private static func company(of disk: ServerDisk, among all: Measurements, _ sizes: [String: DiskBook.CacheSize])
    -> Set<String>
  {
    disk.caches.reduce(into: []) { company, cache in
      // No blob that is deleted for this disk is wasted on a server that is short too.
      let short: [String] = all.filter { $0.key.cache == cache && $0.value.cache.isShort }.keys.map(\.subscriber)
      company.formUnion(sizes[cache]?.subscribers.subtracting(disk.subscribers.union(short)) ?? [])
    }
  }

  private mutating func reading(of disk: ServerDisk, among all: Measurements, hasCompany: Bool) -> DiskLimit.Reading {
    var evicted = EntryAmount()
    var unanswered = EntryAmount()
    for cache in disk.caches {
      let servers = all.filter { $0.key.cache == cache }
      let answeredByAll = servers.values.map(\.workedThrough).min() ?? 0
      evictions[cache]?.rounds.removeAll { $0.through <= answeredByAll }
      evicted += evictions[cache]?.all ?? EntryAmount()
      for round in evictions[cache]?.rounds ?? [] where round.through > disk.workedThrough {
        unanswered += round.amount
      }
    }
    return disk.reading(evicted: evicted, unanswered: unanswered, hasCompany: hasCompany)
  }

  private static func groups(
    in measurements: Measurements, _ resource: DiskResource, _ floors: [String: FreeSpaceFloor]
  ) -> [[ServerDisk.Report]] {
    func server(_ report: ServerDisk.Report) -> String { report.measurement.cache.server ?? report.subscriber }
    var groups: [[ServerDisk.Report]] = []
    let limited = measurements.filter { floors[$0.key.cache] != nil }
    let sorted = limited.sorted { ($0.key.cache, $0.key.subscriber) < ($1.key.cache, $1.key.subscriber) }
    for (source, measurement) in sorted {
      let report = (subscriber: source.subscriber, measurement: measurement)
      let place = groups.firstIndex { group in
        guard server(group[0]) == server(report) else { return false }
        let first = group[0].measurement
        let ofBoth = [first.report.cache, source.cache].compactMap { floors[$0] }
        return first.history.isOfSameDisk(as: measurement.history, by: resource, floors: ofBoth)
      }
      if let place { groups[place].append(report) } else { groups.append([report]) }
    }
    return groups
  }
}
