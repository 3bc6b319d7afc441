import Primitives
import SidecarCore
import SpaceRule

/// One resource of a disk that a user's own server reports, in the terms of its `DiskLimit`.
struct ServerDisk: Sendable {
  typealias Report = (subscriber: String, measurement: DiskBook.Measurement)

  /// The reports of one server about this disk, in the order of their caches.
  let reports: [Report]
  let caches: [String]
  let resource: DiskResource
  let latest: DiskBook.Measurement
  let sizes: DiskBook.CacheSize
  private let measurements: [DiskBook.Measurement]
  private let room: JanitorReport.Room
  private let floors: [String: FreeSpaceFloor]
  /// The sidecars of a divided cache see the same disk, and each frees its part.
  private let shareCount: Int64

  /// Nil if the size of a cache is not known, or the server does not report this resource.
  init?(
    _ reports: [Report], _ resource: DiskResource, floors: [String: FreeSpaceFloor],
    shares: [String: KeyShare], sizes: [String: DiskBook.CacheSize]
  ) {
    self.reports = reports
    measurements = reports.map(\.measurement)
    caches = measurements.map(\.report.cache)
    guard measurements.allSatisfy({ sizes[$0.report.cache] != nil }),
      let latest = measurements.max(by: { $0.toldAtMilliseconds < $1.toldAtMilliseconds }),
      let room = latest.report.disk?.room(for: resource)
    else { return nil }
    self.resource = resource
    self.latest = latest
    self.room = room
    self.floors = floors
    self.sizes = measurements.compactMap { sizes[$0.report.cache] }.reduce(into: DiskBook.CacheSize()) { $0.add($1) }
    shareCount = measurements.map { Int64(shares[$0.report.cache]?.count ?? 1) }.max() ?? 1
  }

  var id: String { "\(caches[0]) of \(reports[0].subscriber)" }
  var subscribers: Set<String> { Set(reports.map(\.subscriber)) }
  var countsEntries: Bool { resource == .inodes || !sizes.totals.hasSizes }
  private var live: EntryAmount { EntryAmount(entries: sizes.totals.liveEntries, bytes: sizes.totals.liveBytes).shown }

  /// The server has answered all evictions of these caches up to this number.
  var workedThrough: UInt64 {
    let bySubscriber = Dictionary(reports.map { ($0.subscriber, $0.measurement.workedThrough) }, uniquingKeysWith: max)
    return bySubscriber.values.min() ?? 0
  }

  func amount(of entries: EntryAmount) -> Double { Double(countsEntries ? entries.entries : entries.bytes) }

  var size: DiskLimit.Size {
    let whole = amount(of: live)
    return DiskLimit.Size(
      counted: whole - amount(of: sizes.found), whole: whole, meanEntry: whole / Double(max(1, live.entries)))
  }

  /// How many of the disk's bytes or inodes an amount of 1 stands for. Entries without sizes are taken to fill all that is used.
  private var unit: Double {
    if resource == .inodes { return Double(max(1, latest.report.disk?.inodes?.perEntry ?? 1)) }
    guard countsEntries else { return 1 }
    return max(1, Double(room.total - room.free) / Double(max(1, live.entries) * shareCount))
  }

  private func amount(ofRoom room: Int64) -> Double { Double(room) / unit / Double(shareCount) }
  private func minimum(of cache: String) -> Int64 { floors[cache]?.bytes(ofDisk: room.total) ?? 0 }
  private var minimum: Int64 { caches.map(minimum(of:)).max() ?? 0 }
  private var hardMark: Int64 { caches.compactMap { floors[$0]?.hardMark(ofDisk: room.total) }.max() ?? 0 }
  private func target(for minimum: Int64) -> Double {
    amount(ofRoom: DiskBook.target(for: minimum, ofDisk: room.total))
  }

  /// - Parameters:
  ///   - evicted: all that has been evicted from these caches for any server's disk.
  ///   - unanswered: the part of that which this server has not answered.
  func reading(evicted: EntryAmount, unanswered: EntryAmount, hasCompany: Bool) -> DiskLimit.Reading {
    let postponed = measurements.reduce(into: EntryAmount()) { $0 += $1.cache.postponed }
    let counts = measurements.compactMap(\.report.deletedBytes)
    let due = evicted - unanswered - postponed - sizes.rescued
    return DiskLimit.Reading(
      atMilliseconds: latest.toldAtMilliseconds, size: size, free: amount(ofRoom: room.available),
      used: amount(ofRoom: room.total &- room.free), postponed: amount(of: postponed),
      unanswered: amount(of: unanswered), minimum: amount(ofRoom: minimum), hardMark: amount(ofRoom: hardMark),
      target: target(for: minimum), workedThrough: workedThrough,
      deletedBytes: counts.count == measurements.count ? counts.reduce(0) { $0 + Double($1) } : nil,
      dueBytes: Double(due.bytes), due: amount(of: due),
      hasCompany: hasCompany)
  }

  /// A cache with a lower minimum gives only what the disk lacks of that one.
  func shortage(for demand: DiskLimit.Demand) -> DiskShortage {
    let entries = Self.whole(demand.amount / max(1, size.meanEntry))
    var shortage = DiskShortage(disk: id, neededBytes: [:], mostUnsized: max(DiskBook.fewUnsized, Int(entries)))
    shortage.resource = resource
    shortage.lacksSizes = !sizes.totals.hasSizes
    shortage.servers = subscribers
    for cache in caches {
      let own = minimum(of: cache)
      let most = own == minimum ? demand.amount : demand.lack - target(for: minimum) + target(for: own)
      shortage.neededBytes[cache] = Self.whole(min(demand.amount, most))
      shortage.hardMarkBytes[cache] = Self.whole(min(demand.recent, most))
    }
    return shortage
  }

  private static func whole(_ amount: Double) -> Int64 { Int64(exactly: max(0, amount).rounded(.up)) ?? .max }
}
