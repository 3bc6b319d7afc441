import SidecarCore

/// The disks that users' own servers report, and the evictions that they need.
///
/// Unlike a janitor, a server gives no proof that the cache's blobs lie on its disk. So each disk has an `EvictionPace`.
struct ServerDisks: Sendable {
  /// The reports of one subscriber that name a disk of the same size, in the order of their caches.
  private struct Disk {
    let id: String
    let subscriber: String
    var measurements: [DiskBook.Measurement]

    var caches: Set<String> { Set(measurements.map(\.report.cache)) }
  }

  private struct History {
    var pace = EvictionPace()
    /// The last round's last sequence number, for each of its caches.
    var through: [String: UInt64] = [:]
    var lastRoundMilliseconds = Int64.min
    var mostUnsized = DiskBook.fewUnsized
    /// The reading on which the last shortage rests, and the number of short disks that share its budget.
    var basis: (reading: DiskRound.Reading, pressure: EvictionPace.Pressure, diskCount: Int)?
  }

  /// Some file systems change their total size a little with each write.
  private static let sameSizeDivisor: Int64 = 100
  private static let historyMilliseconds: Int64 = 86_400_000
  /// A lost volume may be far larger than what the disk needs. So an urgent round takes at least this part of the lost entries
  /// before it.
  private static let lostDivisor: Int64 = 8

  /// By disk. It outlasts a connection, or a server could renew its budget by connecting again.
  private var histories: [String: History] = [:]
  private(set) var stalled: Set<DiskBook.Source> = []
  /// A server's last round has met only lost blobs, so the next one should follow its answers at once.
  private(set) var isPassingLostBlobs = false

  /// At most one disk for each cache, because its evictions may help the others too. The disks take turns.
  mutating func shortages(
    among measurements: [DiskBook.Source: DiskBook.Measurement], of resource: DiskResource, at now: Int64,
    need: (DiskBook.Measurement, _ postponed: EntryAmount) -> DiskBook.Missing?
  ) -> [DiskShortage] {
    histories = histories.filter { now - ($0.value.basis?.reading.atMilliseconds ?? now) < Self.historyMilliseconds }
    let disks = Self.disks(in: measurements)
    stalled = []
    for disk in disks { judge(disk, among: disks) }
    isPassingLostBlobs = disks.contains { histories[$0.id]?.pace.lost.entries ?? 0 > 0 }
    var shortages: [DiskShortage] = []
    var served: Set<String> = []
    func turn(_ disk: Disk) -> (Int64, String) { (histories[disk.id]?.lastRoundMilliseconds ?? .min, disk.id) }
    for disk in disks.sorted(by: { turn($0) < turn($1) }) {
      var needed: [String: DiskBook.Missing] = [:]
      let postponed = disk.measurements.reduce(into: EntryAmount()) { $0 += $1.cache.postponed }
      for measurement in disk.measurements { needed[measurement.report.cache] = need(measurement, postponed) }
      guard !needed.isEmpty, served.isDisjoint(with: needed.keys) else { continue }
      guard let shortage = shortage(of: disk, among: disks, needed, resource) else { continue }
      served.formUnion(needed.keys)
      shortages.append(shortage)
    }
    return shortages
  }

  mutating func note(_ round: RoundLimit, for shortage: DiskShortage, through: [String: UInt64]) {
    guard var history = histories[shortage.disk], let (reading, pressure, diskCount) = history.basis else { return }
    history.lastRoundMilliseconds = reading.atMilliseconds
    if round.evicted.entries > 0 {
      let size = EntryAmount(entries: round.live.entries / Int64(diskCount), bytes: round.live.bytes / Int64(diskCount))
      let begun = DiskRound(before: reading, evicted: round.evicted, resource: shortage.resource)
      history.pace.begin(begun, size: size, under: pressure)
      history.through = through.filter { shortage.neededBytes[$0.key] != nil }
      history.mostUnsized = min(max(2 * Int(round.evicted.entries), DiskBook.fewUnsized), DiskBook.manyUnsized)
    }
    histories[shortage.disk] = history
  }

  private mutating func judge(_ disk: Disk, among disks: [Disk]) {
    guard var history = histories[disk.id] else { return }
    let isShort = disk.measurements.contains(where: \.cache.isShort)
    if !isShort { history.mostUnsized = DiskBook.fewUnsized }
    if var reading = Self.reading(of: disk, caches: Set(history.through.keys), among: disks) {
      // The round itself may have ended the others' shortage.
      if reading.company == .bystander, history.basis?.reading.company == .short { reading.company = .short }
      if hasAnswered(disk, roundOf: disk) { history.pace.judge(by: reading, isShort: isShort) }
      if history.pace.isStalled(at: reading.atMilliseconds) {
        stalled.formUnion(disk.caches.map { DiskBook.Source(subscriber: disk.subscriber, cache: $0) })
      }
    }
    histories[disk.id] = history
  }

  private mutating func shortage(
    of disk: Disk, among disks: [Disk], _ needed: [String: DiskBook.Missing], _ resource: DiskResource
  ) -> DiskShortage? {
    var history = histories[disk.id] ?? History()
    // No report is left by which the last round could be judged.
    if disk.caches.isDisjoint(with: history.through.keys) { history.pace = EvictionPace() }
    let short = disks.filter { $0.measurements.contains { $0.cache.isShort && needed[$0.report.cache] != nil } }
    // Disks of one size may be one disk, whose shortage must not be served twice.
    let twins = disks.filter { Self.haveSameSize($0.measurements[0], disk.measurements[0]) }
    guard twins.allSatisfy({ hasAnswered(disk, roundOf: $0) }),
      let reading = Self.reading(of: disk, caches: Set(needed.keys), among: disks)
    else { return nil }
    let freePart = needed.values.reduce(1) { min($0, $1.freePartOfHardMark) }
    let pressure: EvictionPace.Pressure =
      reading.company == .none && freePart < 1 ? .urgent(freePart: freePart) : .usual
    guard let share = history.pace.allowedShare(at: reading, under: pressure) else { return nil }
    let diskCount = max(1, short.count)
    history.basis = (reading, pressure, diskCount)
    histories[disk.id] = history
    let lost = resource == .bytes ? history.pace.lost.bytes : history.pace.lost.entries
    let least = pressure == .usual ? 0 : lost / Self.lostDivisor
    var shortage = DiskShortage(
      disk: disk.id, needed.mapValues { $0.raised(to: least) }, of: resource, mostUnsized: history.mostUnsized)
    shortage.mostShare = share / Double(diskCount)
    return shortage
  }

  private func hasAnswered(_ disk: Disk, roundOf other: Disk) -> Bool {
    disk.measurements.allSatisfy { $0.workedThrough >= histories[other.id]?.through[$0.report.cache] ?? 0 }
  }

  private static func disks(in measurements: [DiskBook.Source: DiskBook.Measurement]) -> [Disk] {
    var disks: [Disk] = []
    for (source, measurement) in measurements.sorted(by: { $0.key.cache < $1.key.cache }) {
      let place = disks.firstIndex {
        $0.subscriber == source.subscriber && haveSameSize($0.measurements[0], measurement)
      }
      if let place {
        disks[place].measurements.append(measurement)
      } else {
        disks.append(
          Disk(
            id: "\(source.cache) of \(source.subscriber)", subscriber: source.subscriber, measurements: [measurement]))
      }
    }
    return disks
  }

  private static func haveSameSize(_ one: DiskBook.Measurement, _ other: DiskBook.Measurement) -> Bool {
    guard let first = one.report.disk?.totalBytes, let second = other.report.disk?.totalBytes else { return false }
    return abs(first - second) <= first / sameSizeDivisor
  }

  /// Nil if the disk has none of these caches.
  private static func reading(of disk: Disk, caches: Set<String>, among disks: [Disk]) -> DiskRound.Reading? {
    let own = disk.measurements.filter { caches.contains($0.report.cache) }
    guard let time = own.map(\.toldAtMilliseconds).max() else { return nil }
    func sum(_ value: (JanitorReport) -> Int64?) -> Double? {
      let values = own.compactMap { value($0.report) }
      return values.count == own.count ? values.reduce(0) { $0 + Double($1) } : nil
    }
    func mean(_ value: (JanitorReport) -> Int64?) -> Double? { sum(value).map { $0 / Double(own.count) } }
    let others = disks.filter { $0.subscriber != disk.subscriber }.flatMap(\.measurements)
    let shortOthers = others.filter { $0.cache.isShort && caches.contains($0.report.cache) }
    // On a disk that servers share, the deletions of each help all.
    let mayBeShared = shortOthers.contains { haveSameSize($0, own[0]) }
    let otherCount = own.reduce(0) { $0 + $1.cache.otherServerCount }
    var company = DiskRound.Company.none
    if otherCount > 0 { company = otherCount > shortOthers.count ? .bystander : .short }
    return DiskRound.Reading(
      atMilliseconds: time, freeBytes: mean { $0.disk?.freeBytes } ?? 0, freeInodes: mean { $0.disk?.inodes?.free },
      deletedBytes: mayBeShared && company != .none ? nil : sum { $0.deletedBytes },
      live: own.reduce(into: EntryAmount()) { $0 += $1.cache.live },
      postponedEntries: own.reduce(0) { $0 + $1.cache.postponed.entries },
      rescued: own.reduce(into: EntryAmount()) { $0 += $1.cache.rescued },
      goneAnswerCount: own[0].cache.goneAnswerCount, company: company)
  }
}
