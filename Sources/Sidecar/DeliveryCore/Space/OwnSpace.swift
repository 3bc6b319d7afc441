import Primitives
import References
import SidecarCore
import SpaceRule

/// One store whose janitor decides itself what goes for space. Times are wall times in milliseconds.
package struct OwnSpace: Sendable {
  /// How the janitor learns of the uses in its store.
  package enum Hearing: Sendable {
    /// The kernel reports each use, and the files' times tell of the earlier ones.
    case kernel
    /// A container engine reports each use since this time. Only the cluster remembers earlier ones.
    case engine(sinceMilliseconds: Int64)
    /// Uses are reported to the sidecar, by a log or over HTTP.
    case sidecar
  }

  package struct Victim: Sendable {
    package let key: Bytes
    /// See `Standings.Entry.referrers`.
    package var referrers: [Bytes]
    package let limit: SpaceLimit
  }

  /// A plan needs the ranks of the files of Bazel and Nix, which only the store's own janitor can work out.
  package enum Ranking: Sendable {
    case outdated
    case wanted
    case fresh(ReferenceRanks)
  }

  /// The sidecar names all referrers of each victim. In a chain of store paths, that grows with the square of a batch.
  private static let maxBatchOfNix = 256
  /// In a larger plan, speed matters more than which of its entries goes first.
  private static let bulkCount = 4_096

  package var rules: CacheRules {
    didSet { if rules != oldValue { ledger.forgetPins() } }
  }
  package var ledger = SpaceLedger()
  /// The time of the last step of any janitor in this process.
  private var nowMilliseconds = Int64.max / 2
  private var clockShiftMilliseconds: Int64?
  /// As of its janitor's last round.
  package var disk: JanitorReport.Disk? {
    didSet { if !isBeyondHardMark { passesLocks = false } }
  }
  /// False while the kernel or the engine may miss uses.
  package var hearsOwnUses = true
  /// Whether each use that the cluster knows counts as a use of this store. It was one if the cache has no other root.
  package var takesStoredUses = false
  /// False while the janitor cannot delete, or has not learned the earlier uses yet.
  package var mayDelete = false
  /// See `SpacePlan.Store.nonEntryBytes`.
  package var nonEntryBytes: Int64 = 0
  /// What the engine could prune, with wall times.
  package var buildCache: [BuildCache.Record] = []
  /// The last plan has taken the build cache that was last used up to this time.
  package var prunedUntil: Int64?
  /// What the last plan has left in the store.
  package var kept: SpacePlan.Kept?
  /// The last answer of the sidecar, without its entries.
  package private(set) var knowledge = Standings(.store, keys: [])
  package let hearing: Hearing
  /// What the last plan has chosen, and the janitor has not taken yet. The next is the last.
  private var victims: [Bytes] = []
  private var verdict: SpaceVerdict?
  /// The state of the ranks for the next plan.
  package var ranking = Ranking.outdated
  /// The ranks of the last plan.
  private var ranks: ReferenceRanks?
  private var emissions = Interval()
  /// An entry has gone since the last batch was taken. A batch whose entries all stay does not count towards `emit-rate`.
  package var hasUsedRate = false
  /// The plan was made beyond a hard mark, and the store still is.
  package private(set) var passesLocks = false
  /// What the keys that this store has had look like.
  private var roles: Set<ReferenceRole> = []

  package init(_ rules: CacheRules, hearing: Hearing) {
    self.rules = rules
    self.hearing = hearing
    knowledge.hearsAllUses = true
  }

  package var hasVictims: Bool { !victims.isEmpty }
  package var isReady: Bool { mayDelete && ledger.isComplete && disk != nil }

  /// The size limit and the free space each have a hard mark.
  package var isBeyondHardMark: Bool { isFarTooLarge || disk?.isBelowHardMark(under: rules.policy) == true }

  private var isFarTooLarge: Bool { ledger.totalBytes + nonEntryBytes > rules.policy.size?.hardBytes ?? .max }

  /// If not, a size limit deletes only what its hard mark requires: a use, a reference or a new pin may be unknown here.
  package var trustsOrderOfUse: Bool {
    guard knowledge.source != .memory, knowledge.knowsReferences else { return false }
    if case .sidecar = hearing { return knowledge.hearsAllUses }
    return hearsOwnUses
  }

  /// A blob must not go while an entry that refers to it stays. Unless the janitor can read the references in its files, only
  /// the store knows those entries.
  package var waitsForReferences: Bool {
    let hasReferences = knowledge.hasReferences || rules.policy.refs.readsFiles
    return knowledge.source != .store && hasReferences && !readsReferences
  }

  /// ccache's `layout=bazel` has the keys of results, but no outputs.
  private var readsReferences: Bool {
    if roles.isEmpty { return false }
    return ActionKind.allCases.contains { kind in
      let hasBlobs = kind == .nix || roles.contains(.blob(kind))
      return rules.policy.reads(kind) && roles.contains(.action(kind)) && hasBlobs
    }
  }

  private var exemptions: SpaceLedger.Exemptions {
    var exemptions = SpaceLedger.Exemptions()
    if rules.hasPins { exemptions.isPinned = { [rules] in rules.isPinned($0) } }
    guard let ranks else { return exemptions }
    if ranks.hasPins { exemptions.isPinned = { [rules] in ranks.isPinned($0) || rules.isPinned($0) } }
    exemptions.laterRank = { key, use in
      ranks.rank(of: key, usedAt: use).map { UseOrder.Rank(usedMilliseconds: $0.usedMilliseconds, name: $0.name) }
    }
    return exemptions
  }

  /// Whether its plans go by `ReferenceRanks`. A first listing may meet the archives before any narinfo.
  package var ranksReferences: Bool {
    if case .engine = hearing { return false }
    return readsReferences || roles.contains(.blob(.nix)) && rules.policy.reads(.nix)
  }

  var lacksRanks: Bool { if case .fresh = ranking { false } else { ranksReferences } }

  /// See `SpaceLedger.weigh`.
  package mutating func weigh(_ key: Bytes, _ weight: SpaceLedger.Weight, firstUse: Int64, laterUse: Int64) {
    noteRole(of: key)
    ledger.weigh(key, weight, firstUse: firstUse, laterUse: laterUse)
  }

  /// Keeps the order of use when the wall clock is set back. `shift` is its lead over the monotonic clock.
  package mutating func followClock(to now: Int64, shift: Int64) {
    if let former = clockShiftMilliseconds, FutureTime.isAhead(former, of: shift) {
      let step = former - shift
      ledger.setBack(by: step, start: nowMilliseconds - step, now: now)
      dropPlan()
    }
    nowMilliseconds = now
    clockShiftMilliseconds = shift
  }

  package mutating func noteRole(of key: Bytes) { if let role = ReferenceRole(key) { roles.insert(role) } }

  // MARK: What the sidecar knows

  /// Without `endsPins`, the answer may lack the pins of referrers.
  package mutating func take(_ standings: Standings, endsPins: Bool = true) {
    let hadTrust = trustsOrderOfUse
    let hadReferences = knowledge.hasReferences
    knowledge = standings
    knowledge.entries = []
    if standings.source != .store { knowledge.hasReferences = hadReferences }
    for entry in standings.entries { take(entry, endsPin: endsPins && standings.source == .store) }
    if hadTrust && !trustsOrderOfUse || waitsForReferences { dropPlan() }
  }

  private mutating func take(_ entry: Standings.Entry, endsPin: Bool) {
    if endsPin || entry.isPinned { ledger.note(entry.key, isPinned: entry.isPinned) }
    takeUseOfReferrers(of: entry)
    var use = entry.laterUse
    let isRealUse = Standings.isRealUse(entry.storedUse, registeredAt: entry.registeredAt, now: nowMilliseconds)
    switch hearing {
    case .sidecar:
      if !entry.isUnusedSinceAdoption { use = max(use, entry.storedUse) }
      return ledger.noteUse(of: entry.key, at: use)
    case .kernel: if isRealUse, takesStoredUses { use = max(use, entry.storedUse) }
    case .engine(let since): if isRealUse, entry.storedUse < since { use = max(use, entry.storedUse) }
    }
    // The sidecar hears the janitor's own reports a moment later.
    let isNews = use > 0 && use - Standings.toleranceMilliseconds > ledger.lastUse(of: entry.key) ?? .max
    // The cluster's clock may be ahead of this machine's.
    if isNews, !FutureTime.isAhead(use, of: nowMilliseconds) { ledger.noteUse(of: entry.key, at: use) }
  }

  private mutating func takeUseOfReferrers(of entry: Standings.Entry) {
    guard let use = entry.referrers.compactMap(ledger.lastUse).max() else { return }
    ledger.noteUse(of: entry.key, at: use)
  }

  /// The files that the plan takes together also stay together, if one of them turns out to have been used.
  private mutating func shareLaterUses(among entries: [Standings.Entry], _ ranks: ReferenceRanks) {
    var laterUses: [ReferenceRanks.Rank: Int64] = [:]
    for entry in entries {
      guard let rank = ranks.rank(of: entry.key), let use = ledger.lastUse(of: entry.key) else { continue }
      if use > laterUses[rank] ?? rank.usedMilliseconds { laterUses[rank] = use }
    }
    guard !laterUses.isEmpty else { return }
    for entry in entries {
      if let rank = ranks.rank(of: entry.key), let use = laterUses[rank] { ledger.noteUse(of: entry.key, at: use) }
    }
    for entry in entries { takeUseOfReferrers(of: entry) }
  }

  // MARK: The plan

  /// The next of the plan's entries. Ask the sidecar about them, and pass the answer to `confirm`.
  /// `now` is on a monotonic clock.
  package mutating func nextVictims(atMost batchCount: Int, at now: Int64) -> [Bytes] {
    let count = roles.contains(.action(.nix)) ? min(batchCount, Self.maxBatchOfNix) : batchCount
    guard let rate = rules.policy.ownEmitRate.map(Int.init), hasVictims else { return victims.suffix(count).reversed() }
    let taken = min(count, rate)
    if !hasUsedRate { emissions = Interval() }
    guard emissions.restart(after: Int64(1_000 * taken / rate), at: now) else { return [] }
    hasUsedRate = false
    return victims.suffix(taken).reversed()
  }

  /// Returns those of the entries that the plan still takes.
  package mutating func confirm(_ standings: Standings) -> [Victim] {
    take(standings)
    // The plan may be another one than at the time of the question.
    for entry in standings.entries where victims.last == entry.key { victims.removeLast() }
    guard let verdict else { return [] }
    if let ranks { shareLaterUses(among: standings.entries, ranks) }
    return standings.entries.compactMap { entry in
      let limit = ledger.limit(taking: entry.key, by: verdict, sparing: exemptions)
      return limit.map { Victim(key: entry.key, referrers: entry.referrers, limit: $0) }
    }
  }

  package mutating func dropPlan() {
    victims = []
    verdict = nil
    ranks = nil
  }

  /// The store without its entries. `neighbours` are all stores on this disk, whose trash counts as free.
  func limits(on disk: JanitorReport.Disk, neighbours: [JanitorReport.Disk]) -> SpacePlan.Store {
    let policy = rules.policy
    var store = SpacePlan.Store()
    store.sizeLimit = (trustsOrderOfUse ? policy.size : policy.size?.onlyHard)?.limit
    store.nonEntryBytes = nonEntryBytes
    store.minAgeMilliseconds = (policy.freeSpace ?? policy.freeInodes)?.minAgeMilliseconds ?? 0
    func lack(of resource: DiskResource) -> DiskBook.Missing {
      guard let room = disk.room(for: resource) else { return DiskBook.Missing() }
      let trash: Int128 = neighbours.compactMap { $0.room(for: resource)?.trash }.reduce(0, +)
      let available = room.available(withTrash: trash)
      return DiskBook.missing(for: resource.floor(of: policy), available: available, total: room.total)
    }
    let missing = lack(of: .bytes)
    store.missing.diskBytes = missing.amount
    store.slack.diskBytes = missing.slack
    store.missingOfHardMark.diskBytes = missing.ofHardMark
    let missingInodes = lack(of: .inodes)
    store.missing.inodes = missingInodes.amount
    store.slack.inodes = missingInodes.slack
    store.missingOfHardMark.inodes = missingInodes.ofHardMark
    return store
  }

  func exceeds(_ limits: SpacePlan.Store) -> Bool {
    let isTooLarge = ledger.totalBytes + nonEntryBytes > limits.sizeLimit?.highBytes ?? .max
    return isTooLarge || limits.missing.diskBytes > 0 || limits.missing.inodes > 0
  }

  /// Beyond a hard mark, entries may go that a tool's lock has kept so far.
  mutating func endWaits(under limits: SpacePlan.Store, at now: Int64) {
    let isBeyond = isFarTooLarge || limits.missingOfHardMark.diskBytes > 0 || limits.missingOfHardMark.inodes > 0
    if isBeyond, !passesLocks { ledger.forgetRefusals() }
    passesLocks = isBeyond
    ledger.pass(to: now)
  }

  mutating func fill(_ store: inout SpacePlan.Store, now: Int64) {
    ranks = if case .fresh(let fresh) = ranking { fresh } else { nil }
    ranking = .outdated
    ledger.fill(&store, now: now, sparing: exemptions)
    guard store.missing.diskBytes > 0 || store.missing.inodes > 0 else { return }
    for record in buildCache { store.candidates.add(record.rank(), UseOrder.Gain(diskBytes: record.bytes, inodes: 1)) }
  }

  mutating func adopt(_ decision: SpacePlan.Decision, for store: SpacePlan.Store, now: Int64) {
    let new = SpaceVerdict(decision, for: store, now: now)
    verdict = new
    let maxSortedCount = rules.policy.emitRate == nil && ranks == nil ? Self.bulkCount : .max
    victims = ledger.victims(of: new, sparing: exemptions, maxSortedCount: maxSortedCount).reversed()
    kept = decision.kept
    let isShort = store.missing.diskBytes > 0 || store.missing.inodes > 0
    prunedUntil = isShort ? buildCache.lastUse(takenBy: decision) : nil
  }
}
