import AttachedSidecars
import AttachmentCore
import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore
import Synchronization

/// A seeded year of a cache server whose sidecar is attached to one of two members, with the shipped policy. The sidecar is
/// cut off and restarted, its member dies, and entries are deleted at the other member. Both sides are the real ones.
final class AttachedYear {
  /// The messages of one session that are under way.
  private final class Session: Sendable {
    let up = Mutex<[[UInt8]]>([])
    let down = Mutex<[[UInt8]]>([])
  }

  private static let hour = YearModel.hour
  private static let ttlHours: Int64 = 7 * 24
  /// TTL, jitter and window, and the hour for which the year does not look.
  private static let longestLifeHours = ttlHours * 5 / 4 + 2
  /// The year has fewer beats than a real sidecar, but enough that it counts as running.
  private static let beatsPerHour: Int64 = 24
  private static let dailyKeys: [Bytes] = ["daily/0", "daily/1"]

  private(set) var model = YearModel()
  private let site: YearSite
  private var random: SeededGenerator
  private var sidecar: AttachedSidecar?
  private var link: (session: Session, attachment: Attachment, member: Int)?
  private var awayUntilHour: Int64 = 0
  /// The last use of each live entry that the sidecar has accepted.
  private var used: [Bytes: YearModel.Times] = [:]
  private var nextSequence: UInt64 = 1
  /// Whether the sidecar has accepted a use in this hour.
  private var hasReports = false

  init(seed: UInt64) throws {
    site = try YearSite(.cluster, policy: "c:ttl=7d", followsLog: false, quotaBytes: nil, fault: nil)
    random = SeededGenerator(seed: seed)
  }

  private var hourOfYear: Int64 { model.now.real / Self.hour }
  private func happens(every hours: Int) -> Bool { Int.random(in: 0..<hours, using: &random) == 0 }

  func run(days: Int64) async throws {
    try await site.start()
    while hourOfYear < days * 24 {
      if link == nil, hourOfYear >= awayUntilHour { try await attach() }
      try await work()
      if link != nil { try await disturb() }
      try await passAnHour()
      try await evict()
    }
  }

  // MARK: The link

  private func attach() async throws {
    let member = Int.random(in: 0...1, using: &random)
    let own =
      sidecar
      ?? AttachedSidecar(.init(name: "server", prefix: "/"), clock: site.evictor.context.clock, logger: quietLogger)
    let session = Session()
    let attachment = Attachment(
      own.hello, to: site.sidecars[member]!, among: site.attachments[member], logger: quietLogger
    ) {
      message in session.down.withLock { $0.append(message.encoded()) }
    }
    sidecar = own
    link = (session, attachment, member)
    attachment.begin(ticket: "t")
    try await deliver()
  }

  private func deliver() async throws {
    guard let (session, attachment, _) = link else { return }
    while true {
      for bytes in session.down.withLock({ exchange(&$0, with: []) }) {
        sidecar?.take(try Downlink(decoding: bytes)!) { message in session.up.withLock { $0.append(message.encoded()) }
        }
      }
      let up = session.up.withLock { exchange(&$0, with: []) }
      if up.isEmpty { return }
      for bytes in up { await attachment.take(try Uplink(decoding: bytes)!) }
    }
  }

  private func detach() {
    link.take()?.attachment.end()
    sidecar?.lose()
  }

  private func disturb() async throws {
    if happens(every: 150), let member = link?.member {
      // A hit is under way when the member dies.
      let answer = begin(Self.dailyKeys[0])
      detach()
      site.stop([member])
      try await site.start()
      try await attach()
      try note(answer, of: Self.dailyKeys[0])
      model.count("move")
    } else if happens(every: 200) {
      detach()
      sidecar?.giveUp("cut off")
      awayUntilHour = hourOfYear + .random(in: 1...23, using: &random)
      let isRestart = happens(every: 2)
      if isRestart { sidecar = nil }
      model.count(isRestart ? "restart" : "partition")
    }
  }

  // MARK: The cache server

  private final class Answer: Sendable { let result = Mutex<EntryResult?>(nil) }

  private func begin(_ key: Bytes) -> Answer {
    let answer = Answer()
    guard let sidecar, let cache = sidecar.caches["c"] else { return answer }
    sidecar.perform([(key, .hit)], in: cache, hook: .http) { results in answer.result.withLock { $0 = results[0] } }
    return answer
  }

  @discardableResult
  private func note(_ answer: Answer, of key: Bytes) throws -> EntryOutcome? {
    let outcome = try? answer.result.withLock { $0 }?.get()
    if outcome != nil { hasReports = true }
    try model.require(
      (outcome != nil) == (link != nil), "the hit on \(key) has the outcome \(String(describing: outcome))")
    guard let outcome else { return nil }
    used[key] = model.now
    if outcome == .coalesced { model.count("coalesced") }
    return outcome
  }

  @discardableResult
  private func hit(_ key: Bytes) async throws -> EntryOutcome? {
    let answer = begin(key)
    try await deliver()
    return try note(answer, of: key)
  }

  private func work() async throws {
    guard hourOfYear / 24 % 7 < 5, (9..<18).contains(hourOfYear % 24) else { return }
    for key in Self.dailyKeys + Self.dailyKeys { try await hit(key) }
    if happens(every: 4) { try await hit(Bytes("cas/\(hourOfYear)")) }
    if happens(every: 4), let key = used.keys.sorted().randomElement(using: &random) { try await hit(key) }
    guard happens(every: 40), let member = link.flatMap({ site.sidecars[$0.member] }) else { return }
    // The entry is within its window, so only the member's word makes the next hit reach it.
    _ = await member.perform([(Self.dailyKeys[1], .evict)], in: member.caches["c"]!, hook: .http)
    try await deliver()
    let outcome = try await hit(Self.dailyKeys[1])
    try model.require(outcome == .revived, "a hit after a deletion has the outcome \(String(describing: outcome))")
    model.count("revival")
  }

  private func passAnHour() async throws {
    let beats = link == nil ? 1 : Self.beatsPerHour
    for _ in 0..<beats {
      try await site.advance(milliseconds: Self.hour / beats)
      link?.attachment.beat()
      try await deliver()
    }
    await site.look()
    model.run(for: Self.hour, isDeaf: link == nil)
    if exchange(&hasReports, with: false) { model.reported() }
  }

  // MARK: The guarantees

  private func evict() async throws {
    try await site.tend()
    try await site.evictor.journal.catchUp()
    var owed: [Acknowledgement] = []
    for (sequence, item) in try await site.evictor.journal.items(from: nextSequence, limit: 10_000) {
      nextSequence = sequence + 1
      guard case .evict(let entry, let generation, .expired, _, _, _, _) = item else { continue }
      let heardHours = (model.now.heard - (used.removeValue(forKey: entry.key) ?? model.now).heard) / Self.hour
      try model.require(heardHours >= Self.ttlHours, "\(entry.key) goes after only \(heardHours) heard hours")
      try model.require(!Self.dailyKeys.contains(entry.key), "\(entry.key) goes although it is used every day")
      owed.append(Acknowledgement(sequence: sequence, entry: entry, generation: generation, isLast: true))
      model.count("expired")
    }
    if !owed.isEmpty { _ = try await site.evictor.committer.settle(owed, rosterRevision: 0, cursors: []) }
    guard link != nil else { return }
    for (key, use) in used {
      let bound = Self.longestLifeHours * Self.hour + min(model.now.gaps - use.gaps, Self.ttlHours * Self.hour)
      try model.require(model.now.heard - use.heard <= bound + Self.hour, "\(key) stays too long")
    }
  }
}
