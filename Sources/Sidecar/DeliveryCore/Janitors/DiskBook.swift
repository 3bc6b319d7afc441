import Primitives
import SidecarCore
import SpaceRule

/// The latest reports of the janitors about their directories, and the evictions that the free-space floors require.
///
/// Never evicts more than needed, however long deletions take. Files in a janitor's trash count as free. After entries
/// have been evicted for a disk, no more are until its janitors have processed all of them and measured the disk again.
package struct DiskBook: Sendable {
  package struct Measurement: Hashable, Sendable {
    package var report: JanitorReport
    /// The janitor has answered every eviction up to this sequence number.
    package var workedThrough: UInt64
    package var toldAtMilliseconds: Int64

    /// A server that polls has no connection whose end would remove its report.
    package func isOfSilentServer(at now: Int64) -> Bool {
      report.isOfServer && now - toldAtMilliseconds >= DiskBook.freshMilliseconds
    }
  }

  private struct Round {
    /// Sequence number of its last eviction, by cache.
    var through: [String: UInt64]
    var mostUnsized: Int
  }

  /// Older reports are ignored.
  package static let freshMilliseconds: Int64 = 30_000
  /// How many entries without a size the first round evicts. Each round that was not enough doubles it, up to
  /// `manyUnsized`.
  static let fewUnsized = 8
  static let manyUnsized = 65_536
  /// Evictions free 1/8 of the floor more than required, so that not every upload starts the next round.
  private static let slackShare: Int64 = 8

  /// By subscriber name.
  private var measurements: [String: Measurement] = [:]
  /// By resource and disk.
  private var rounds: [DiskResource: [String: Round]] = [:]

  package init() {}

  package mutating func take(_ report: JanitorReport, from subscriber: String, workedThrough: UInt64?, at now: Int64) {
    guard let workedThrough = workedThrough ?? measurements[subscriber]?.workedThrough else { return }
    measurements[subscriber] = Measurement(report: report, workedThrough: workedThrough, toldAtMilliseconds: now)
  }

  package mutating func forget(_ subscriber: String) { measurements[subscriber] = nil }

  /// The janitors of one cache, by subscriber.
  package func measurements(of cache: String) -> [(subscriber: String, measurement: Measurement)] {
    measurements.filter { $0.value.report.cache == cache }.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
  }

  /// Whether the disk of this cache has been measured recently.
  package func isMeasured(_ cache: String, at now: Int64) -> Bool {
    measurements.values.contains { $0.report.cache == cache && $0.report.disk != nil && isFresh($0, now) }
  }

  private func isFresh(_ measurement: Measurement, _ now: Int64) -> Bool {
    now - measurement.toldAtMilliseconds < Self.freshMilliseconds
  }

  /// The space to free now, by disk. `floors` contains only caches that have a floor. The sidecars of a divided cache
  /// see the same disk, so each frees its part; `shares` says how a cache is divided.
  package mutating func shortages(
    _ floors: [String: FreeSpaceFloor], of resource: DiskResource = .bytes, shares: [String: KeyShare] = [:],
    at now: Int64
  ) -> [DiskShortage] {
    let fresh = measurements.values.filter { $0.report.disk != nil && isFresh($0, now) }
    let disks = Dictionary(grouping: fresh) { $0.report.disk?.id ?? "" }
    return disks.keys.sorted().compactMap { disk in
      guard let measurements = disks[disk], let needed = needs(of: measurements, floors, resource, shares) else {
        return nil
      }
      if needed.isEmpty {
        rounds[resource]?[disk] = nil
        return nil
      }
      let round = rounds[resource]?[disk]
      if let round,
        measurements.contains(where: {
          needed[$0.report.cache] != nil && $0.workedThrough < round.through[$0.report.cache] ?? 0
        })
      {
        return nil
      }
      let mostUnsized = round.map { min(2 * $0.mostUnsized, Self.manyUnsized) } ?? Self.fewUnsized
      var shortage = DiskShortage(disk: disk, neededBytes: needed.mapValues(\.amount), mostUnsized: mostUnsized)
      shortage.slackBytes = needed.mapValues(\.slack)
      shortage.resource = resource
      shortage.hardMarkBytes = needed.mapValues(\.ofHardMark)
      return shortage
    }
  }

  /// How much each cache on this disk has to free. Nil if the disk has not been measured.
  private func needs(
    of measurements: [Measurement], _ floors: [String: FreeSpaceFloor], _ resource: DiskResource,
    _ shares: [String: KeyShare]
  ) -> [String: Missing]? {
    let latest = measurements.max { $0.toldAtMilliseconds < $1.toldAtMilliseconds }
    guard let newest = latest?.report.disk?.room(for: resource) else { return nil }
    // The other shares' trash is about as large as this one's.
    let trash = measurements.reduce(Int64(0)) {
      $0 &+ ($1.report.disk?.room(for: resource)?.trash ?? 0) &* Int64(shares[$1.report.cache]?.count ?? 1)
    }
    let available = newest.free &+ trash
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

  /// Nothing is missing if the minimum is kept.
  package static func missing(for minimum: FreeSpaceFloor?, available: Int64, total: Int64) -> Missing {
    guard let minimum, case let floor = minimum.bytes(ofDisk: total), available < floor else { return Missing() }
    let target = min(floor + floor / slackShare, total)
    let hardMark = minimum.hardMark(ofDisk: total)
    let ofHardMark = available < hardMark ? hardMark + hardMark / slackShare - available : 0
    return Missing(amount: target - available, slack: max(0, target - floor), ofHardMark: ofHardMark)
  }

  /// Records that entries have been evicted for this shortage, up to these sequence numbers.
  package mutating func noteEvicted(for shortage: DiskShortage, through: [String: UInt64]) {
    rounds[shortage.resource, default: [:]][shortage.disk] = Round(through: through, mostUnsized: shortage.mostUnsized)
  }
}

extension JanitorReport.Disk {
  /// Whether less than half of a minimum is free. The trash counts as free.
  package func isBelowHardMark(under policy: CachePolicy) -> Bool {
    DiskResource.allCases.contains { resource in
      guard let room = room(for: resource), let floor = resource.floor(of: policy) else { return false }
      return room.free &+ room.trash < floor.hardMark(ofDisk: room.total)
    }
  }

  /// Whether less is free than the policy asks for.
  package func isShort(under policy: CachePolicy) -> Bool {
    DiskResource.allCases.contains { resource in
      room(for: resource).map { $0.free < resource.floor(of: policy)?.bytes(ofDisk: $0.total) ?? 0 } == true
    }
  }
}
