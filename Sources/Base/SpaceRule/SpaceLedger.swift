import Primitives

/// The entries of one store with their sizes and last uses, as its own machine knows them. The cluster knows neither
/// which machine has a blob, nor the uses within an entry's window.
package struct SpaceLedger: Sendable {
  /// What an entry takes.
  package struct Weight: Sendable {
    package let bytes: Int64
    package let inodes: Int64
    package let isUndeletable: Bool
    /// It does not go for space within this time after a use.
    package var holdMilliseconds: Int64?
    /// The key of a build folder whose deletion would take this entry along.
    package var buildFolder: Bytes?

    package init(bytes: Int64, inodes: Int64 = 1, isUndeletable: Bool = false) {
      self.bytes = bytes
      self.inodes = inodes
      self.isUndeletable = isUndeletable
    }
  }

  /// The keys that a plan must leave alone. Reading a key is what takes time in a plan, so a test is nil if no key meets it.
  package struct Exemptions {
    package var isPinned: ((Bytes) -> Bool)?
    /// The rank of an entry that has to wait for others. It is never before the entry's own last use.
    package var laterRank: ((Bytes, _ usedMilliseconds: Int64) -> UseOrder.Rank?)?

    package init() {}
  }

  private struct Record {
    var usedMilliseconds: Int64
    var bytes: Int64 = 0
    var inodes: Int32 = 0
    /// The number of the last walk before which, or in which, it was seen.
    var walk: UInt8 = 0
    var isUndeletable = false
    /// It is within its hold, or the last attempt to delete it was refused.
    var isWaiting = false
    /// The sidecar has said that a pin covers it, or an entry that refers to it.
    var isKnownAsPinned = false
  }

  package private(set) var totalBytes: Int64 = 0
  /// False until a walk has ended.
  package private(set) var isComplete = false
  private var records = KeyTable<Record>()
  private var walk: UInt8 = 0
  private var hasHadPins = false
  private var holds: [Bytes: Int64] = [:]
  /// The build folder of each entry that lies in one.
  private var buildFolders: [Bytes: Bytes] = [:]
  private var refused: Set<Bytes> = []
  private var refusalTimes: (first: Int64, last: Int64)?

  /// Refused entries are tried again when the plans have got past them, and in any case after the longer time.
  private static let refusalMilliseconds: ClosedRange<Int64> = 2_000...60_000

  package init() {}

  package var keys: [Bytes] { slots.map(records.key) }
  private var slots: Range<Int> { 0..<records.count }

  /// `firstUse` counts only for a key that is new. The times of a known file add nothing: a backup may have set them.
  package mutating func weigh(_ key: Bytes, _ weight: Weight, firstUse: Int64, laterUse: Int64) {
    guard key.count <= Limits.maxCacheKeyBytes else { return }
    let slot = records.slot(of: key, adding: Record(usedMilliseconds: firstUse))
    var record = records[slot: slot]
    totalBytes += weight.bytes - record.bytes
    record.usedMilliseconds = max(record.usedMilliseconds, laterUse)
    record.bytes = weight.bytes
    record.inodes = Int32(clamping: weight.inodes)
    record.isUndeletable = weight.isUndeletable
    record.walk = walk
    records[slot: slot] = record
    if let hold = weight.holdMilliseconds { holds[key] = hold }
    if weight.buildFolder != nil || !buildFolders.isEmpty { buildFolders[key] = weight.buildFolder }
  }

  /// A build folder goes with all that is in it, so it ranks just after the latest use of its units.
  package static func useOfBuildFolder(withUnitUsedAt milliseconds: Int64) -> Int64 { min(milliseconds, .max - 1) + 1 }

  private mutating func rankBuildFolder(after unit: Bytes) {
    guard let folder = buildFolders[unit], let unitUse = lastUse(of: unit) else { return }
    let use = Self.useOfBuildFolder(withUnitUsedAt: unitUse)
    change(folder) { $0.usedMilliseconds = max($0.usedMilliseconds, use) }
  }

  /// Takes a better time of the last use than the one from the file's times.
  package mutating func correctUse(of key: Bytes, to milliseconds: Int64) {
    change(key) { $0.usedMilliseconds = milliseconds }
  }

  /// The next plans choose others in its place. It keeps its rank, because a refusal is not a use.
  package mutating func noteRefusal(of key: Bytes, at now: Int64) {
    change(key) { $0.isWaiting = true }
    refused.insert(key)
    refusalTimes = (refusalTimes?.first ?? now, now)
  }

  package mutating func forgetRefusals() {
    for key in exchange(&refused, with: []) { change(key) { $0.isWaiting = false } }
    refusalTimes = nil
  }

  /// Ends the refusals and holds that are over, and ranks the build folders. Call it before a plan.
  package mutating func pass(to now: Int64) {
    if let times = refusalTimes {
      let isPast = abs(now - times.last) >= Self.refusalMilliseconds.lowerBound
      if isPast || now - times.first >= Self.refusalMilliseconds.upperBound { forgetRefusals() }
    }
    holds = holds.filter { records.slot(of: $0.key) != nil }
    for (key, hold) in holds where !refused.contains(key) {
      let isHeld = now - (lastUse(of: key) ?? 0) < hold
      change(key) { $0.isWaiting = isHeld }
    }
    for unit in buildFolders.keys { rankBuildFolder(after: unit) }
  }

  package mutating func noteUse(of key: Bytes, at milliseconds: Int64) {
    change(key) { $0.usedMilliseconds = max($0.usedMilliseconds, milliseconds) }
    rankBuildFolder(after: key)
  }

  /// The clock was set back by `step`, and has shown no earlier time than `start` since. The uses that now lie in the future
  /// move back with it. The earlier ones move only as far as the order requires, because the clock may have been right for them.
  package mutating func setBack(by step: Int64, start: Int64, now: Int64) {
    let uses = slots.map { records[slot: $0].usedMilliseconds }
    guard let firstAhead = uses.lazy.filter({ $0 > now }).min() else { return }
    let lastEarlier = uses.lazy.filter { $0 < start }.max()
    let overlap = lastEarlier.map { max(0, $0 - (firstAhead - step) + 1) } ?? 0
    for (slot, use) in uses.enumerated() {
      if use > now { records[slot: slot].usedMilliseconds = min(use - step, start) }
      if use < start { records[slot: slot].usedMilliseconds = use - overlap }
    }
  }

  private mutating func change(_ key: Bytes, _ body: (inout Record) -> Void) {
    if let slot = records.slot(of: key) { body(&records[slot: slot]) }
  }

  package mutating func note(_ key: Bytes, isPinned: Bool) {
    if isPinned { hasHadPins = true }
    if hasHadPins { change(key) { $0.isKnownAsPinned = isPinned } }
  }

  package var keysKnownAsPinned: [Bytes] {
    hasHadPins ? slots.filter { records[slot: $0].isKnownAsPinned }.map(records.key) : []
  }

  package mutating func forgetPins() { for key in keysKnownAsPinned { note(key, isPinned: false) } }

  package mutating func remove(_ key: Bytes) { if let slot = records.slot(of: key) { remove(at: slot) } }

  private mutating func remove(at slot: Int) {
    totalBytes -= records[slot: slot].bytes
    if !buildFolders.isEmpty { buildFolders[records.key(at: slot)] = nil }
    records.remove(at: slot)
  }

  package mutating func beginWalk() { walk &+= 1 }

  /// Forgets the entries that were not weighed since `beginWalk`.
  package mutating func endWalk() {
    for slot in slots.reversed() where records[slot: slot].walk != walk { remove(at: slot) }
    isComplete = true
  }

  /// Nil for an entry that is not known.
  package func lastUse(of key: Bytes) -> Int64? { records.slot(of: key).map { records[slot: $0].usedMilliseconds } }

  package func forEachUse(_ body: (Bytes, _ usedMilliseconds: Int64, _ isKnownAsPinned: Bool) -> Void) {
    for slot in slots {
      let record = records[slot: slot]
      body(records.key(at: slot), record.usedMilliseconds, record.isKnownAsPinned)
    }
  }

  // MARK: Space

  /// Completes a store that has its limits. It gets no more candidates than would meet all of them alone.
  package func fill(_ store: inout SpacePlan.Store, now: Int64, sparing exempt: Exemptions) {
    guard exempt.laterRank == nil else {
      // The records do not show which entries are the oldest then.
      for index in slots { store.add(candidate(records.key(at: index), at: index, exempt), now: now) }
      return
    }
    var ages = AgeHistogram()
    for index in slots {
      let record = records[slot: index]
      let candidate = Self.candidate(record, name: 0, isPinned: exempt.isPinned?(records.key(at: index)) == true)
      if store.count(candidate, now: now) == .ranked {
        ages.add(candidate.gain, ageMilliseconds: now &- record.usedMilliseconds)
      }
    }
    var needed = store.missing
    needed.folderBytes = store.sizeLimit.map { store.remainingBytes &+ store.nonEntryBytes &- $0.lowBytes } ?? 0
    let isAmongOldest = ages.oldest(freeing: needed)
    for index in slots where isAmongOldest(now &- records[slot: index].usedMilliseconds) {
      let candidate = candidate(records.key(at: index), at: index, exempt)
      if store.fate(of: candidate, now: now) == .ranked { store.candidates.add(candidate.rank, candidate.gain) }
    }
  }

  /// The entries that the plan for this store takes, the least recently used first. More than `maxSortedCount` come
  /// folder by folder, as the walk has found them, in which order a disk deletes faster.
  package func victims(of verdict: SpaceVerdict, sparing exempt: Exemptions, maxSortedCount: Int = .max) -> [Bytes] {
    var taken: [(rank: UseOrder.Rank, key: Bytes)] = []
    for index in slots {
      let record = records[slot: index]
      guard verdict.mayTake(bytes: record.bytes, usedAt: record.usedMilliseconds) else { continue }
      let key = records.key(at: index)
      let candidate = candidate(key, at: index, exempt)
      if verdict.takes(candidate) { taken.append((candidate.rank, key)) }
    }
    if taken.count <= maxSortedCount { taken.sort { $0.rank < $1.rank } }
    return taken.map(\.key)
  }

  /// The limit for which the plan still takes this entry, after all that has become known since; nil if it stays.
  package func limit(taking key: Bytes, by verdict: SpaceVerdict, sparing exempt: Exemptions) -> SpaceLimit? {
    records.slot(of: key).flatMap { verdict.limit(taking: candidate(key, at: $0, exempt)) }
  }

  private func candidate(_ key: Bytes, at index: Int, _ exempt: Exemptions) -> SpaceCandidate {
    var record = records[slot: index]
    let laterRank = exempt.laterRank?(key, record.usedMilliseconds)
    if let laterRank { record.usedMilliseconds = laterRank.usedMilliseconds }
    let name = laterRank?.name ?? key.array.withUnsafeBytes(UseOrder.Rank.name)
    return Self.candidate(record, name: name, isPinned: exempt.isPinned?(key) == true)
  }

  private static func candidate(_ record: Record, name: UInt64, isPinned: Bool) -> SpaceCandidate {
    SpaceCandidate(
      UseOrder.Rank(usedMilliseconds: record.usedMilliseconds, name: name),
      UseOrder.Gain(folderBytes: record.bytes, diskBytes: record.bytes, inodes: Int64(record.inodes)),
      isPinned: isPinned || record.isKnownAsPinned, isUndeletable: record.isUndeletable || record.isWaiting)
  }
}

/// The plan for one store without its candidates. It can be asked about each entry, also later.
package struct SpaceVerdict: Sendable {
  private var limits: SpacePlan.Store
  private let decision: SpacePlan.Decision
  private let plannedAtMilliseconds: Int64

  package init(_ decision: SpacePlan.Decision, for store: SpacePlan.Store, now: Int64) {
    limits = store
    limits.candidates = UseOrder()
    self.decision = decision
    plannedAtMilliseconds = now
  }

  /// A quick test that most entries fail.
  fileprivate func mayTake(bytes: Int64, usedAt: Int64) -> Bool {
    let isOldEnough = usedAt <= decision.cutoff?.usedMilliseconds ?? .min
    let mayBeOversized = bytes > limits.sizeLimit?.highBytes ?? .max
    return isOldEnough || mayBeOversized
  }

  package func takes(_ candidate: SpaceCandidate) -> Bool { limit(taking: candidate) != nil }

  fileprivate func limit(taking candidate: SpaceCandidate) -> SpaceLimit? {
    switch limits.fate(of: candidate, now: plannedAtMilliseconds) {
    case .stays: nil
    case .oversized: .size
    case .ranked: decision.limit(taking: candidate.rank)
    }
  }
}
