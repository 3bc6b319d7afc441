import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore

/// A seeded year of a bucket that is heard only by its access log, hour by hour, with the shipped policy and `late=2d`.
/// The sidecar is the real one. The janitor is played here, with the requests of the real one.
final class LateYear {
  private struct Record {
    var key: Bytes
    var usedHour: Int64
  }

  /// An object in the bucket.
  private struct Object {
    /// The true last use, whether the log has told of it or not.
    var used: YearModel.Times
    var isEvicted = false
  }

  private static let (minute, hour, day) = (Int64(60_000), YearModel.hour, YearModel.day)
  private static let (ttlHours, lateHours): (Int64, Int64) = (7 * 24, 2 * 24)
  /// TTL, jitter, window and margin.
  private static let longestLifeHours = ttlHours * 5 / 4 + 1 + lateHours
  /// The year looks once an hour, and a restart may take that look.
  private static let precisionHours: Int64 = 2
  private static let yearHours: Int64 = 365 * 24
  /// Objects that are used on each working day. They must also outlive the holiday.
  static let dailyKeys: Set<Bytes> = ["daily/0", "daily/1", "daily/2"]

  /// The clocks and counts. Its files are not used.
  private(set) var model = YearModel()
  private let site: YearSite
  private var random: SeededGenerator
  private let holiday: Range<Int64>
  /// The objects that are used in each hour, and the last of these hours for each object.
  private var (uses, lastUses): ([Int64: [Bytes]], [Bytes: Int64]) = ([:], [:])
  /// The records by the hour in which they arrive in the log.
  private var log: [Int64: [Record]] = [:]
  private var objects: [Bytes: Object] = [:]
  private var (readFromHour, nextSequence): (Int64, UInt64) = (0, 1)
  private var owed: [Acknowledgement] = []

  init(seed: UInt64) throws {
    site = try YearSite(.node, policy: "c:ttl=7d,late=2d", followsLog: false, quotaBytes: nil, fault: nil)
    random = SeededGenerator(seed: seed)
    let first = Int64.random(in: 20...300, using: &random)
    holiday = first..<first + 17
    plan()
  }

  var keys: Set<Bytes> { Set(objects.keys) }

  private func happens(every hours: Int) -> Bool { Int.random(in: 0..<hours, using: &random) == 0 }
  private func draw(_ range: ClosedRange<Int64>) -> Int64 { .random(in: range, using: &random) }
  private var hourOfYear: Int64 { model.now.real / Self.hour }

  func run() async throws {
    try await site.start()
    while hourOfYear < Self.yearHours {
      use()
      if happens(every: 120) { try await restart() }
      // The evictor does not wait for the janitor's look.
      try await evict()
      let hasReports = try await readLog()
      try await delete()
      try await pass(Self.minute)
      if hasReports { model.reported() }
      await site.look()
      try await pass(Self.hour - model.now.real % Self.hour)
      await site.look()
      if site.evictor.hearing.knownState(of: "c") == .silent, !holiday.contains(hourOfYear / 24) {
        model.count("silent hours")
      }
    }
  }

  private func pass(_ milliseconds: Int64) async throws {
    try await site.advance(milliseconds: milliseconds)
    model.run(for: milliseconds, isDeaf: false)
  }

  // MARK: The team and the store

  private func isWorking(_ hour: Int64) -> Bool {
    hour < Self.yearHours && hour / 24 % 7 < 5 && (9..<18).contains(hour % 24) && !holiday.contains(hour / 24)
  }

  /// Each object is used a few times, with pauses of up to a TTL. Many pauses are a whole TTL.
  private func plan() {
    for first in 0..<Self.yearHours where isWorking(first) {
      if first % 24 == 9 { for key in Self.dailyKeys.sorted() { plan(key, at: first) } }
      // The objects of the last weeks could not go within the year.
      guard first < Self.yearHours - 45 * 24, happens(every: 6) else { continue }
      var hour = first
      for _ in 0..<draw(1...8) where hour < Self.yearHours - 45 * 24 {
        plan(Bytes("cas/\(first)"), at: hour)
        let choices = (hour + 1...hour + Self.ttlHours).filter(isWorking)
        guard let next = happens(every: 2) ? choices.last : choices.randomElement(using: &random) else { break }
        hour = next
      }
    }
  }

  /// The log is prompt in every other week, so that the weekend is silent. Otherwise many records take the whole margin.
  private func plan(_ key: Bytes, at hour: Int64) {
    uses[hour, default: []].append(key)
    lastUses[key] = hour
    let longest = hour / (7 * 24) % 2 == 0 ? Self.lateHours : 2
    let delay = happens(every: 3) ? longest : draw(0...longest)
    for copy in 0..<draw(1...2) {
      log[hour + (copy == 0 ? delay : draw(0...longest)), default: []].append(Record(key: key, usedHour: hour))
    }
  }

  private func use() { for key in uses[hourOfYear] ?? [] { objects[key] = Object(used: model.now) } }

  /// Mostly five minutes of maintenance, now and then an outage of days. Builds and the log go on. The janitor then reads
  /// old logs again, because it keeps no position.
  private func restart() async throws {
    site.stop([0])
    let isOutage = happens(every: 10)
    for _ in 0..<(isOutage ? draw(24...9 * 24) : 0) {
      standStill(Self.hour)
      use()
    }
    standStill(5 * Self.minute)
    try await site.start()
    readFromHour = max(0, hourOfYear - Self.longestLifeHours)
    model.count(isOutage ? "outage" : "restart")
  }

  private func standStill(_ milliseconds: Int64) {
    site.standStill(milliseconds: milliseconds)
    model.standStill(for: milliseconds, isGap: true)
  }

  // MARK: The evictor and the janitor

  /// Returns whether a use was reported. The janitor leaves out the records of objects that are gone.
  private func readLog() async throws -> Bool {
    let records = (readFromHour...hourOfYear).flatMap { log[$0] ?? [] }.filter { objects[$0.key] != nil }
    readFromHour = hourOfYear + 1
    let news = records.shuffled(using: &random).map {
      JanitorNews(
        $0.key, .loggedRead, sizeBytes: YearModel.fileBytes, idleMilliseconds: model.now.real - $0.usedHour * Self.hour)
    }
    let (sidecar, cache) = (site.evictor, site.evictor.caches["c"]!)
    // One request for each, so that the sidecar gets them in this order.
    for one in news { _ = try await sidecar.answer(.report([one]), about: cache) }
    _ = try await sidecar.answer(.log(LogRound(source: "s3://logs/builds/", lines: LineTally())), about: cache)
    return !news.isEmpty
  }

  private func evict() async throws {
    try await site.tend()
    try await site.evictor.journal.catchUp()
    for (sequence, item) in try await site.evictor.journal.items(from: nextSequence, limit: 10_000) {
      nextSequence = sequence + 1
      guard case .evict(let entry, let generation, _, _, _, _, _) = item else { continue }
      try checkNotEarly(entry.key)
      objects[entry.key]?.isEvicted = true
      owed.append(Acknowledgement(sequence: sequence, entry: entry, generation: generation, isLast: true))
    }
    if !model.isSilent { try checkNotLate() }
  }

  private func delete() async throws {
    if owed.isEmpty { return }
    let keys = owed.map(\.entry.key)
    let living = try await site.evictor.answer(.living(keys), about: site.evictor.caches["c"]!).entries
    try model.require(living.isEmpty, "an old record has revived \(living.map(\.key))")
    _ = try await site.evictor.committer.settle(owed, rosterRevision: 0, cursors: [])
    try await site.evictor.journal.trim(below: nextSequence)
    for key in keys {
      objects[key] = nil
      model.count("deleted")
    }
    owed = []
  }

  // MARK: The guarantees

  private func checkNotEarly(_ key: Bytes) throws {
    guard let object = objects[key], let last = lastUses[key] else {
      return try model.require(false, "\(key) is evicted, and unknown")
    }
    try model.require(last < hourOfYear, "\(key) is evicted, and still in use until day \(last / 24)")
    let (real, heard) = (hourOfYear - last, (model.now.heard - object.used.heard) / Self.hour)
    try model.require(
      real >= Self.ttlHours + Self.lateHours && heard >= Self.ttlHours,
      "\(key) goes too early, after \(real) hours, of which \(heard) were heard")
  }

  private func checkNotLate() throws {
    for (key, object) in objects where !object.isEvicted {
      let allowance = min(model.now.gaps - object.used.gaps, Self.ttlHours * Self.hour)
      let bound = (Self.longestLifeHours + Self.precisionHours) * Self.hour + allowance
      let unused = model.now.heard - object.used.heard
      try model.require(
        unused <= bound, "\(key) stays too long: \(unused / Self.hour) heard hours, at most \(bound / Self.hour)")
    }
  }
}
