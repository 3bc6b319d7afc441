import Primitives

/// Answers "what goes for space?" for the stores on one disk. Each store has its own limits, and all share one order of
/// use. Whatever deletes for space asks this, and so does each preview.
package struct SpacePlan: Sendable {
  /// A folder or a cache, as it is after the deletion of the entries that are due for other reasons.
  package struct Store: Sendable {
    package var sizeLimit: SizeLimit?
    /// What the disk lacks by this store's minimum. The store gives up entries for no more than that.
    package var missing = UseOrder.Gain()
    /// The part of `missing` that goes beyond the minimum, so that the next write does not need another plan.
    package var slack = UseOrder.Gain()
    /// The part of `missing` for which entries of the last minutes go too.
    package var missingOfHardMark = UseOrder.Gain()
    /// An entry that was used within this time goes for the disk only when no store has an older one left.
    package var minAgeMilliseconds: Int64 = 0
    /// The size of the entries that are left.
    package var remainingBytes: Int64 = 0
    /// The part of that which no deletion can free.
    package var undeletableBytes: Int64 = 0
    /// The part of that which is pinned. It counts towards the size limit in any case.
    package var pinnedBytes: Int64 = 0
    /// The files that are kept among the entries, and count towards the size limit like undeletable ones.
    package var nonEntryBytes: Int64 = 0
    /// What the disk gains by the other deletions.
    package var freed = UseOrder.Gain()
    /// The entries that may go for space, without the oversized ones.
    package var candidates = UseOrder()

    package init() {}
  }

  /// Why entries stay in one store although a limit is exceeded. The others that stay were used too recently.
  package struct Kept: Hashable, Sendable {
    package var pinnedBytes: Int64 = 0
    package var undeletableBytes: Int64 = 0
    /// All entries on the disk that can be deleted are too little for the minimum.
    package var isOutOfReach = false
  }

  /// What goes in one store.
  package struct Decision: Sendable {
    /// The entries up to this rank go. Nil if none has to.
    package var cutoff: UseOrder.Rank?
    /// The entries that are older than the minimum age do not bring the store below its hard mark.
    package var isAboveHardMark = false
    package var kept = Kept()
    /// The `cutoff` that the size limit needs, and the one that it needs together with the free bytes.
    var sizeCutoff: UseOrder.Rank?
    var bytesCutoff: UseOrder.Rank?

    package func takes(_ rank: UseOrder.Rank) -> Bool { cutoff.map { rank <= $0 } ?? false }

    /// The first limit that takes an entry of this rank; nil if it stays.
    package func limit(taking rank: UseOrder.Rank) -> SpaceLimit? {
      guard takes(rank) else { return nil }
      if let sizeCutoff, rank <= sizeCutoff { return .size }
      if let bytesCutoff, rank <= bytesCutoff { return .freeBytes }
      return .freeInodes
    }
  }

  /// What a disk can run out of.
  package enum Resource: CaseIterable, Sendable {
    case bytes
    case inodes

    fileprivate func amount(of gain: UseOrder.Gain) -> Int64 { self == .bytes ? gain.diskBytes : gain.inodes }

    /// `1.2 MiB` or `300 inodes`
    package func text(_ amount: Int64) -> String {
      self == .bytes ? Figures.bytes(amount) : Figures.count(amount, "inode")
    }
  }

  package static let ruleForRecentEntries =
    "what was used in the last \(FreeSpaceFloor.sparedMilliseconds / 60_000) minutes stays while half of the minimum is free"

  private typealias Cutoffs = [UseOrder.Rank?]

  /// One for each store.
  package private(set) var decisions: [Decision] = []
  /// How much the disk would still lack of the minimum without all entries that can be deleted.
  package private(set) var unreachable: [Resource: Int64] = [:]
  private let stores: [Store]
  private let nowMilliseconds: Int64
  private let maxUnsized: Int32

  /// An entry without a size frees an unknown amount, so at most `maxUnsized` of them go before the disk is measured
  /// again.
  package init(for stores: [Store], now: Int64, maxUnsized: Int32 = .max) {
    self.stores = stores
    self.maxUnsized = maxUnsized
    nowMilliseconds = now
    decisions = stores.map(decisionForSize)
    let forSize = decisions.map(\.cutoff)
    for resource in Resource.allCases {
      let lastOld = lastRank(olderThan: FreeSpaceFloor.sparedMilliseconds)
      let forMinimum = cutoffs(for: \.missing, of: resource, through: lastOld, after: forSize)
      let forHardMark = cutoffs(for: \.missingOfHardMark, of: resource, through: .last(at: .max), after: forMinimum)
      for (index, cutoff) in forHardMark.enumerated() {
        decisions[index].cutoff = Self.later(decisions[index].cutoff, cutoff)
        if resource == .bytes { decisions[index].bytesCutoff = decisions[index].cutoff }
      }
      unreachable[resource] = unreachableAmount(of: resource, after: forSize)
    }
    for (index, store) in stores.enumerated() {
      decisions[index].sizeCutoff = forSize[index]
      decisions[index].kept = Kept(
        pinnedBytes: store.pinnedBytes, undeletableBytes: store.undeletableBytes, isOutOfReach: !unreachable.isEmpty)
    }
  }

  // MARK: The size of a store

  private func decisionForSize(of store: Store) -> Decision {
    guard let limit = store.sizeLimit else { return Decision() }
    let deletableBytes = store.remainingBytes &- store.undeletableBytes
    let countedBytes = deletableBytes &+ limit.counted(ofUndeletable: store.undeletableBytes &+ store.nonEntryBytes)
    guard countedBytes > limit.highBytes else { return Decision() }
    func bytesLeft(after cutoff: UseOrder.Rank?) -> Int64 {
      countedBytes &- store.candidates.gain(through: cutoff).folderBytes
    }
    let forLowMark = store.candidates.lowestRank { bytesLeft(after: $0) <= limit.lowBytes }
    let ofOldEntries = Self.earlier(forLowMark, lastRank(olderThan: limit.minAgeMilliseconds))
    guard bytesLeft(after: ofOldEntries) > limit.hardBytes else { return Decision(cutoff: ofOldEntries) }
    let forHardMark = store.candidates.lowestRank { bytesLeft(after: $0) <= limit.hardBytes }
    return Decision(cutoff: forHardMark, isAboveHardMark: true)
  }

  // MARK: The disk

  /// The store that asks for least is satisfied first, and the others go on without it. No entry after `last` goes.
  private func cutoffs(
    for need: KeyPath<Store, UseOrder.Gain>, of resource: Resource, through last: UseOrder.Rank, after earlier: Cutoffs
  ) -> Cutoffs {
    let wanted = stores.map { resource.amount(of: $0[keyPath: need]) }
    var cutoffs = earlier
    for amount in Set(wanted).sorted() where amount > 0 {
      let givers = stores.indices.filter { wanted[$0] >= amount }
      cutoffs = self.cutoffs(freeing: amount, of: resource, from: givers, through: last, after: cutoffs)
    }
    return cutoffs
  }

  /// If the entries up to `last` are too little, all of them go.
  private func cutoffs(
    freeing amount: Int64, of resource: Resource, from givers: [Int], through last: UseOrder.Rank,
    after earlier: Cutoffs
  ) -> Cutoffs {
    func isEnough(_ cutoffs: Cutoffs) -> Bool {
      let gain = gain(through: cutoffs)
      return resource.amount(of: gain) >= amount || gain.unsized >= maxUnsized
    }
    func lastOld(_ index: Int) -> UseOrder.Rank { min(last, lastRank(olderThan: stores[index].minAgeMilliseconds)) }
    let all = raised(earlier, in: givers) { _ in last }
    guard isEnough(all) else { return all }
    let allOld = raised(earlier, in: givers, to: lastOld)
    let areOldEnough = isEnough(allOld)
    func through(_ rank: UseOrder.Rank?) -> Cutoffs {
      guard areOldEnough else { return raised(allOld, in: givers) { _ in Self.earlier(rank, last) } }
      return raised(earlier, in: givers) { Self.earlier(rank, lastOld($0)) }
    }
    var order = UseOrder()
    for index in givers { order.add(stores[index].candidates) }
    return through(order.lowestRank { isEnough(through($0)) })
  }

  /// Nil if the entries of the stores that ask are enough for the minimum, or may be.
  private func unreachableAmount(of resource: Resource, after forSize: Cutoffs) -> Int64? {
    let givers = stores.indices.filter { resource.amount(of: stores[$0].missing) > 0 }
    let needs = givers.map { resource.amount(of: stores[$0].missing) &- resource.amount(of: stores[$0].slack) }
    guard let needed = needs.max() else { return nil }
    let all = gain(through: raised(forSize, in: givers) { _ in .last(at: .max) })
    let lacking = needed &- resource.amount(of: all)
    return lacking > 0 && all.unsized == 0 ? lacking : nil
  }

  private func raised(_ cutoffs: Cutoffs, in indices: [Int], to rank: (Int) -> UseOrder.Rank?) -> Cutoffs {
    var raised = cutoffs
    for index in indices { raised[index] = Self.later(cutoffs[index], rank(index)) }
    return raised
  }

  private func gain(through cutoffs: Cutoffs) -> UseOrder.Gain {
    var gain = UseOrder.Gain()
    for (store, cutoff) in zip(stores, cutoffs) {
      gain += store.freed
      gain += store.candidates.gain(through: cutoff)
    }
    return gain
  }

  /// Without a minimum age, a file with a time in the future is old too.
  private func lastRank(olderThan ageMilliseconds: Int64) -> UseOrder.Rank {
    .last(at: ageMilliseconds > 0 ? nowMilliseconds - ageMilliseconds : .max)
  }

  private static func later(_ one: UseOrder.Rank?, _ other: UseOrder.Rank?) -> UseOrder.Rank? {
    [one, other].compactMap(\.self).max()
  }

  private static func earlier(_ one: UseOrder.Rank?, _ other: UseOrder.Rank) -> UseOrder.Rank? {
    one.map { min($0, other) }
  }
}

extension FreeSpaceFloor {
  /// Only below this may entries go that a running build needs. A failed write is then the greater risk.
  package func hardMark(ofDisk totalBytes: Int64) -> Int64 { bytes(ofDisk: totalBytes) / 2 }
}
