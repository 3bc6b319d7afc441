import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore

/// A seeded year of a team's cache, hour by hour: the real sidecar on one side, `YearModel` on the other.
final class Year {
  struct Setup: CustomStringConvertible {
    var description: String
    var store = YearSite.Store.node
    var followsLog = false
    /// A server registers its blobs every hour, also during holidays.
    var registersHourly = false
    var highBytes: Int64?
    var diskBytes: Int64?
    var quotaBytes: Int64?
    /// After some days, the records are those of format version 2.
    var beginsOld = false
    var fault: VirtualNode.Fault?
  }

  private static let (minute, hour, day) = (Int64(60_000), YearModel.hour, YearModel.day)
  private static let upgradeHour: Int64 = 10 * 24
  private static let floorPercent: Int64 = 20
  /// More than an entry takes of the quota at any time of its life.
  private static let mostEntryBytes: Int64 = 500

  private(set) var model = YearModel()
  private let setup: Setup
  private let site: YearSite
  private var random: SeededGenerator
  private var holidays: [Range<Int64>] = []
  private var isUpgraded = false
  /// The hours at which troubles end.
  private var (deafUntil, absentUntil, janitorAwayUntil): (Int64, Int64, Int64) = (0, 0, 0)
  private var (nextFile, nextSequence): (Int, UInt64) = (0, 1)

  init(_ setup: Setup, seed: UInt64) throws {
    self.setup = setup
    random = SeededGenerator(seed: seed)
    let size =
      setup.highBytes.map { ",size=high=\($0)" } ?? setup.diskBytes.map { _ in ",size=free=\(Self.floorPercent)%" }
    site = try YearSite(
      setup.store, policy: "c:ttl=7d,rules=tmp/;ttl=1d" + (size ?? ""), followsLog: setup.followsLog,
      quotaBytes: setup.quotaBytes, fault: setup.fault)
    for length in [4, 9, 17] as [Int64] {
      let first = Int64.random(in: 20...340, using: &random)
      holidays.append(first..<first + length)
    }
  }

  private func happens(every hours: Int) -> Bool { Int.random(in: 0..<hours, using: &random) == 0 }
  private func draw(_ range: ClosedRange<Int64>) -> Int64 { .random(in: range, using: &random) }
  private var hourOfYear: Int64 { model.now.real / Self.hour }
  private var isDeaf: Bool { site.isDeaf || site.running.count < site.sidecars.count }

  func run(days: Int64 = 365) async throws {
    try await site.start()
    site.caughtUp()
    while hourOfYear < days * 24 {
      try await pass(Self.hour - Self.minute)
      await site.look()
      if happens(every: 120) { try await restart() }
      try await clean()
      if setup.registersHourly { try await register() }
      let hasReports = try await build()
      try await pass(Self.minute)
      if hasReports { model.reported() }
      try await change()
      await site.look()
    }
  }

  private func pass(_ milliseconds: Int64) async throws {
    try await site.advance(milliseconds: milliseconds)
    model.run(for: milliseconds, isDeaf: isDeaf)
  }

  // MARK: The team

  private static func key(_ number: Int) -> Bytes { Bytes("\(number % 5 == 0 ? "tmp" : "cas")/\(number)") }

  /// Returns whether a use was reported.
  private func build() async throws -> Bool {
    let (day, hour) = (hourOfYear / 24, hourOfYear % 24)
    guard day % 7 < 5, (9..<18).contains(hour), !holidays.contains(where: { $0.contains(day) }), !site.isDeaf else {
      return false
    }
    let read = (0..<3).map { _ in Self.key(max(0, nextFile - Int(draw(0...300)))) } + [Bytes("hot/\(hour % 3)")]
    let written = (0..<(happens(every: 250) ? 400 : 2)).map { _ in
      nextFile += 1
      return Self.key(nextFile)
    }
    try await report(Set(read).sorted() + written)
    return true
  }

  private func register() async throws {
    let adoption = EntryRequest.register(EntryRegistration(sizeBytes: YearModel.fileBytes, idleMilliseconds: 0))
    let requests = model.files.keys.prefix(3).map { (key: $0, request: adoption) }
    for result in await site.evictor.perform(requests, in: site.evictor.caches["c"]!, hook: .batch) {
      try model.require([.known, .evicting].contains(try result.get()), "a registration gets \(result)")
    }
  }

  private func report(_ keys: [Bytes]) async throws {
    let sidecar = site.running.randomElement(using: &random)!
    let requests = keys.map { (key: $0, request: EntryRequest.read(sizeBytes: YearModel.fileBytes)) }
    for (key, result) in zip(keys, await sidecar.perform(requests, in: sidecar.caches["c"]!, hook: .syslog)) {
      guard case .failure(let error) = result else {
        model.use(key)
        continue
      }
      let mayBeFull = Int64(model.files.count + keys.count) * Self.mostEntryBytes > setup.quotaBytes ?? .max
      try model.require(
        model.files[key] == nil && mayBeFull, "\(key) is refused beside \(model.files.count) entries: \(error)")
      model.count("refused")
    }
  }

  // MARK: The evictor and the janitor

  private func clean() async throws {
    let hasJanitor = hourOfYear >= janitorAwayUntil
    if hasJanitor { try await delete() }
    if let total = setup.diskBytes, hasJanitor {
      var report = JanitorReport(cache: "c", root: "/cache", layout: "{key}")
      report.fits = true
      report.disk = .init(id: "disk", freeBytes: max(0, total - model.liveBytes), totalBytes: total, trashBytes: 0)
      site.evictor.janitors.take(report, from: "janitor", workedThrough: nextSequence - 1)
    }
    // Both take long, so they are not done every hour.
    let isThorough = happens(every: 5)
    do { try await site.tend(watchesMarkers: isThorough) } catch {
      try model.require(false, "the evictor fails: \(error)")
    }
    try await readJournal()
    if !isDeaf, !model.isSilent, isThorough { try model.checkNotLate() }
    if let high = setup.highBytes {
      try model.require(model.liveBytes <= (isDeaf ? high + high / 8 : high), "the cache has \(model.liveBytes) bytes")
    }
  }

  private func readJournal() async throws {
    let journal = site.evictor.journal
    try await journal.catchUp()
    while case let items = try await journal.items(from: nextSequence, limit: 10_000), let last = items.last {
      try model.take(items, wall: YearSite.startWallMilliseconds)
      nextSequence = last.sequence + 1
    }
  }

  private func delete() async throws {
    try await readJournal()
    let acknowledgements = model.files.compactMap { key, file in
      file.eviction.map {
        Acknowledgement(
          sequence: $0.sequence, entry: EntryName(cache: "c", key: key), generation: $0.generation, isLast: true)
      }
    }
    if acknowledgements.isEmpty { return }
    for acknowledgement in acknowledgements { try model.delete(acknowledgement.entry.key) }
    _ = try await site.evictor.committer.settle(
      acknowledgements.sorted { $0.sequence < $1.sequence }, rosterRevision: 0, cursors: [])
    try await site.evictor.journal.trim(below: nextSequence)
  }

  // MARK: The operator

  /// Mostly five minutes of maintenance, now and then an outage of days. Builds go on, and only a log remembers them.
  private func restart() async throws {
    let time = happens(every: 10) ? draw(Self.day...9 * Self.day) : 5 * Self.minute
    site.stop(site.sidecars.indices)
    site.standStill(milliseconds: time)
    model.standStill(for: time, isGap: !site.followsLog || site.isDeaf)
    absentUntil = 0
    try await site.start()
    model.count("restart")
    if site.followsLog, !site.isDeaf {
      let live = model.files.filter { $0.value.eviction == nil }
      let oldest = live.keys.sorted { (live[$0]!.used.real, $0) < (live[$1]!.used.real, $1) }.prefix(20)
      for key in oldest { model.use(key) }
      try await site.tend()
      try await readJournal()
      try await report(Array(oldest))
      if !oldest.isEmpty { model.reported() }
    }
    site.caughtUp()
    await site.look()
  }

  private func change() async throws {
    if setup.beginsOld, !isUpgraded, hourOfYear >= Self.upgradeHour {
      isUpgraded = true
      try await site.forgetLastUses()
      model.upgraded()
    }
    // The log is rotated to a file that the sidecar may not read.
    if happens(every: 700) { deafUntil = hourOfYear + draw(1...60) }
    site.isDeaf = hourOfYear < deafUntil
    if happens(every: 400) { janitorAwayUntil = hourOfYear + draw(1...96) }
    if site.sidecars.count > 1 {
      if site.sidecars[1] == nil, hourOfYear >= absentUntil { try await site.start() }
      if site.sidecars[1] != nil, happens(every: 300) {
        await site.look()
        site.stop([1])
        absentUntil = hourOfYear + draw(1...20)
      }
    }
    let awaitsUpgrade = setup.beginsOld && !isUpgraded
    if !awaitsUpgrade, happens(every: hourOfYear < janitorAwayUntil ? 60 : 900) { try await setPolicy() }
  }

  private func setPolicy() async throws {
    let (usual, temporary) = ([3, 7, 7, 21].randomElement(using: &random)!, draw(1...2))
    let appliesNow = happens(every: 2)
    try await readJournal()
    try await site.evictor.set(
      ["ttl": "\(usual)d", "rules": "tmp/;ttl=\(temporary)d"], of: site.evictor.caches["c"]!, appliesNow: appliesNow)
    for sidecar in site.running { try await sidecar.loadRules() }
    try await readJournal()
    model.set(ttls: (Int64(usual) * Self.day, temporary * Self.day), appliesNow: appliesNow)
    model.count("policy")
  }
}
