import Primitives
import SpaceRule

/// Passes the fronts of the caches' orders to `SpacePlan`.
extension SpaceGoal {
  /// One cache, as it is now.
  package struct Source: Sendable {
    var order: IdleOrder
    let rules: CacheRules
    let usage: DiskUsage
    /// See `KeptBlobs.doubtfulBytes`.
    package var doubtfulBytes: Int64 = 0

    package init(_ order: IdleOrder, rules: CacheRules, usage: DiskUsage) {
      self.order = order
      self.rules = rules
      self.usage = usage
    }
  }

  private struct Offer {
    let victim: SpaceSelection.Victim
    let gain: UseOrder.Gain
    let place: Int
  }

  /// The entries of one cache that may go.
  private struct Front {
    var store = SpacePlan.Store()
    var oversized: [SpaceSelection.Victim] = []
    var offers: [Offer] = []
    /// Nil if the offers are enough for the goal, or no other entry can go. Otherwise entries with a shorter idle time than
    /// this are unknown.
    var end: (idleMilliseconds: Int64, reason: SpaceSelection.Plan.Shortfall)?
    /// Further entries are known, but have been used too recently for the goal.
    var hasRecentRest = false
  }

  /// `mostVictims` applies to each cache.
  package func plan(from sources: [Source], mostVictims: Int, at now: IdleOrder.Moment) -> SpaceSelection.Plan {
    let fronts = sources.enumerated().map { front(of: $1, at: $0, mostVictims: mostVictims, now) }
    // Beyond the end of one front, an unknown entry of that cache may be the next to go.
    let end = fronts.compactMap(\.end).max { $0.idleMilliseconds < $1.idleMilliseconds }
    let offers = fronts.flatMap(\.offers).filter { $0.victim.idleMilliseconds >= end?.idleMilliseconds ?? .min }.sorted
    {
      ($1.victim.idleMilliseconds, $0.place, $0.victim.key) < ($0.victim.idleMilliseconds, $1.place, $1.victim.key)
    }
    func rank(_ number: Int) -> UseOrder.Rank {
      UseOrder.Rank(usedMilliseconds: 0 &- offers[number].victim.idleMilliseconds, name: UInt64(number))
    }
    var stores = fronts.map(\.store)
    for (number, offer) in offers.enumerated() { stores[offer.place].candidates.add(rank(number), offer.gain) }
    let spacePlan = SpacePlan(for: stores, now: 0, maxUnsized: Int32(clamping: shortage?.mostUnsized ?? .max))
    let taken = offers.indices.filter { spacePlan.decisions[offers[$0].place].takes(rank($0)) }
    var plan = SpaceSelection.Plan()
    plan.victims = fronts.flatMap(\.oversized) + taken.map { offers[$0].victim }
    plan.isCertain = end == nil
    plan.isTooLittle = !spacePlan.unreachable.isEmpty && !fronts.contains(where: \.hasRecentRest)
    plan.isAlarming = spacePlan.decisions.contains(where: \.isAboveHardMark)
    for (source, decision) in zip(sources, spacePlan.decisions) { plan.kept[source.rules.policy.name] = decision.kept }
    // A cache with a lower minimum may have given its part before the end.
    let askingMost = fronts.indices.max { fronts[$0].store.missing.diskBytes < fronts[$1].store.missing.diskBytes }
    let hasTakenAll = offers.count { $0.place == askingMost } == taken.count { offers[$0].place == askingMost }
    if hasTakenAll { plan.shortfall = end?.reason }
    return plan
  }

  private func front(of source: Source, at place: Int, mostVictims: Int, _ now: IdleOrder.Moment) -> Front {
    var front = Front(store: store(of: source))
    var lacking = lack(of: source.rules.policy.name)
    var unsizedCount = 0
    var seen: Set<IdleEntry.Version> = []
    func offer(_ entry: IdleEntry) {
      guard seen.insert(entry.version).inserted else { return }
      let (victim, candidate) = self.candidate(entry, of: source)
      switch front.store.fate(of: candidate, now: 0) {
      case .stays: return
      case .oversized:
        front.oversized.append(victim)
        front.store.freed += candidate.gain
        front.store.remainingBytes &-= candidate.gain.folderBytes
        lacking &-= victim.sizeBytes
      case .ranked:
        front.offers.append(Offer(victim: victim, gain: candidate.gain, place: place))
        unsizedCount += Int(candidate.gain.unsized)
        lacking &-= victim.sizeBytes
      }
    }
    for entry in source.order.oversizedEntries(at: now) {
      guard front.store.fate(of: candidate(entry, of: source).candidate, now: 0) == .oversized else { continue }
      guard front.oversized.count < mostVictims else {
        front.end = (.max, .round)
        return front
      }
      offer(entry)
    }
    let recent = recentEntries(of: source.rules.policy.name)
    let awaitedBytes = awaitedBytes(of: source)
    let horizon = source.order.horizonMilliseconds(at: now)
    // Only all entries together tell whether the minimum is out of reach. A folder's janitor reports that.
    let countsRecent = horizon == nil || source.usage.isOfFolder
    var isEnough: Bool { lacking <= 0 || unsizedCount >= shortage?.mostUnsized ?? .max }
    for entry in source.order.entries(at: now) {
      if isEnough { break }
      if entry.idleMilliseconds < FreeSpaceFloor.sparedMilliseconds, lacking <= awaitedBytes {
        front.hasRecentRest = true
        return front
      }
      if entry.idleMilliseconds < recent.idleMilliseconds, lacking <= recent.spared, !countsRecent {
        front.hasRecentRest = true
        return front
      }
      guard front.offers.count < mostVictims else {
        front.end = (entry.idleMilliseconds, .round)
        return front
      }
      offer(entry)
    }
    if !isEnough, let horizon {
      front.end = (horizon, .order(of: source.rules.policy.name))
    }
    return front
  }

  /// A size limit waits for so much of the doubtful blobs, and takes no recent entries in their place. Above the hard mark, it
  /// waits only for what lies below the high mark.
  private func awaitedBytes(of source: Source) -> Int64 {
    guard case .size(_, let bytes, let marks) = self else { return 0 }
    guard bytes > marks.hardBytes else { return source.doubtfulBytes }
    return min(source.doubtfulBytes, marks.highBytes &- marks.lowBytes)
  }

  /// Entries with a shorter idle time go only for the hard mark, and so not for this last part of the goal.
  private func recentEntries(of cache: String) -> (idleMilliseconds: Int64, spared: Int64) {
    switch self {
    case .size(_, _, let marks): (marks.minAgeMilliseconds, marks.hardBytes &- marks.lowBytes)
    case .disk(let shortage):
      (FreeSpaceFloor.sparedMilliseconds, lack(of: cache) &- (shortage.hardMarkBytes[cache] ?? 0))
    }
  }

  private func store(of source: Source) -> SpacePlan.Store {
    let policy = source.rules.policy
    var store = SpacePlan.Store()
    store.pinnedBytes = source.order.pinned.bytes
    store.undeletableBytes = source.order.undeletableBytes
    switch self {
    case .size(_, let bytes, let marks):
      store.sizeLimit = marks.limit
      store.nonEntryBytes = source.usage.keptBytes(under: policy.ownSize)
      store.remainingBytes = bytes &- store.nonEntryBytes
    case .disk(let shortage):
      store.missing.diskBytes = shortage.neededBytes[policy.name] ?? 0
      store.missingOfHardMark.diskBytes = shortage.hardMarkBytes[policy.name] ?? 0
      store.slack.diskBytes = shortage.slackBytes[policy.name] ?? 0
      store.minAgeMilliseconds = shortage.resource.floor(of: policy)?.minAgeMilliseconds ?? 0
    }
    return store
  }

  /// If the shortage counts entries, each frees one byte.
  private func candidate(_ entry: IdleEntry, of source: Source) -> (
    victim: SpaceSelection.Victim, candidate: SpaceCandidate
  ) {
    let marks = shortage == nil ? source.rules.policy.ownSize : nil
    let bytes = source.usage.bytes(of: entry.key, sizeBytes: entry.sizeBytes, under: marks)
    let counted = countsEntries ? 1 : bytes
    // In a folder, a size of 0 is not an unknown one.
    let isUnsized = counted == 0 && shortage != nil && !source.usage.isOfFolder
    let candidate = SpaceCandidate(
      UseOrder.Rank(usedMilliseconds: 0 &- entry.idleMilliseconds, name: 0),
      UseOrder.Gain(folderBytes: bytes, diskBytes: counted, unsized: isUnsized ? 1 : 0),
      isPinned: source.rules.hasPins && source.rules.isPinned(entry.key), isUndeletable: false)
    return (SpaceSelection.Victim(entry, of: source.rules.policy.name, countedBytes: counted), candidate)
  }
}
