import Primitives

/// What goes to the sidecar. Only one round is under way at a time, and its answers go before its reports. So no report from
/// before a deletion arrives after that deletion's answer, and no later upload arrives before it.
extension CacheState {
  package struct Report: Hashable, Sendable {
    package var key: Bytes
    /// Nil for an adoption, which gives a lease only to a blob that has none.
    package var use: BlobUse?
    package var size = 0
    /// The sender must get the size from the store, and drop the report if the blob is absent.
    package var needsLook = false
  }

  package struct Round: Sendable {
    package var answers: [EventAnswer]
    package var reports: [Report]
  }

  /// The sidecar repeats an event after this time without a word on it, such as after a kill of the server.
  package static let acknowledgeWaitMilliseconds: Int64 = 10_000
  private static let renewalMilliseconds = acknowledgeWaitMilliseconds / 3
  private static let maxRefusedHits = 10_000

  package var hasNews: Bool { !answers.isEmpty || backlog.count > 0 || !found.isEmpty }
  /// Whether waiting for more news would gain nothing.
  package var hasUrgentNews: Bool { !answers.isEmpty || max(backlog.count, found.count) >= bounds.batchKeys }
  package var unreportedUses: Int { backlog.count }

  package mutating func beginRound(atMilliseconds now: Int64) -> Round {
    var round = Round(answers: answers, reports: found)
    answers = []
    found = []
    if renewal.restart(after: Self.renewalMilliseconds, at: now) {
      round.answers += heldSequences.sorted().map(EventAnswer.working)
    }
    for (key, use) in backlog.takeOldest(bounds.batchKeys) {
      sending[key] = use
      round.reports.append(Report(key: key, use: use, needsLook: use == .upload))
    }
    // A listing or a reader may have seen a blob just before its deletion. Its report would make an entry without a blob.
    for place in round.reports.indices where mayBeDeleted(round.reports[place].key) {
      round.reports[place].needsLook = true
    }
    return round
  }

  /// `unsent` is the part of the round that has to be repeated. `refused` are the keys whose hits came too late.
  package mutating func endRound(unsent: Round, refused: [Bytes]) {
    answers = unsent.answers.filter { if case .working = $0 { false } else { true } } + answers
    for report in unsent.reports {
      if let use = report.use {
        backlog.add(use, of: report.key)
      } else {
        found.append(report)
      }
    }
    if found.count > 2 * bounds.batchKeys {
      found = []
      isListingOwed = true
    }
    refusedHits.subtract(sending.keys)
    if refusedHits.count > Self.maxRefusedHits { refusedHits = [] }
    refusedHits.formUnion(refused)
    sending.removeAll(keepingCapacity: true)
  }

  private func mayBeDeleted(_ key: Bytes) -> Bool {
    deleted.recently.mayContain(key) || deleted.earlier.mayContain(key)
  }

  // MARK: Listings of the store

  package var needsListing: Bool { isListingOwed || (backlog.hasOverflow && backlog.count < bounds.batchKeys) }

  package mutating func beginListing() {
    isListingOwed = false
    backlog.beginListing()
    deleted.earlier = deleted.recently
    deleted.recently.removeAll()
  }

  /// Returns false if the batch is full. The listing has to wait then.
  package mutating func adopt(_ key: Bytes, size: Int) -> Bool {
    guard found.count < bounds.batchKeys else { return false }
    found.append(Report(key: key, use: nil, size: size))
    backlog.recover(key)
    return true
  }

  package mutating func endListing(isComplete: Bool) {
    if isComplete {
      backlog.completeListing()
    } else {
      isListingOwed = true
    }
  }
}
