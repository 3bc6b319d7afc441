import DequeModule
import Primitives
import TextFormats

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
    /// Nil leaves the entry's refs as they are.
    package var refs: [Bytes]?
    /// When a listed blob was uploaded, since 1970.
    package var writtenMilliseconds: Int64?
    /// When the blob's listing began, on the caller's clock.
    var listedAtMilliseconds: Int64?
    /// The time since then. The sidecar keeps a size that was reported meanwhile.
    var idleMilliseconds: Int64 = 0

    package func encodeLine(into writer: inout JSONWriter) {
      writer.object { writer in
        writer.key(key)
        if use != .hit { writer.member("size", size) }
        if let refs { writer.member("refs", texts: refs.compactMap(\.text)) }
        guard use == nil else { return }
        writer.member("idle", secondsOfMilliseconds: idleMilliseconds)
        if let writtenMilliseconds { writer.member("written", secondsOfMilliseconds: max(0, writtenMilliseconds)) }
      }
      writer.endLine()
    }
  }

  package struct Round: Sendable {
    package var answers: [EventAnswer]
    package var reports: [Report]
    /// The server's own deletions. They go before the reports, and only if the blob is still absent.
    package var deletions: [Bytes]
  }

  /// The sidecar repeats an event after this time without a word on it, such as after a kill of the server.
  package static let acknowledgeWaitMilliseconds: Int64 = 10_000
  private static let maxRefusedHits = 10_000
  private static let kickMilliseconds: Int64 = 600_000
  private static let maxLateLooks = 64

  package var hasNews: Bool { !answers.isEmpty || longestQueue > 0 }
  /// Whether waiting for more news would gain nothing.
  package var hasUrgentNews: Bool { !answers.isEmpty || longestQueue >= bounds.batchKeys }
  package var unreportedUses: Int { backlog.count }
  private var longestQueue: Int { max(backlog.count, found.count, ownDeletions.count) }

  package mutating func beginRound(atMilliseconds now: Int64) -> Round {
    var round = Round(answers: answers, reports: found, deletions: Array(ownDeletions.prefix(bounds.batchKeys)))
    ownDeletions.removeFirst(round.deletions.count)
    isSendingFound = !found.isEmpty
    answers = []
    found = []
    for place in round.reports.indices {
      round.reports[place].idleMilliseconds = max(0, now - (round.reports[place].listedAtMilliseconds ?? now))
    }
    if renewal.restart(after: bounds.renewalMilliseconds, at: now) {
      round.answers += heldSequences.sorted().map(EventAnswer.working)
    }
    if isSubscribed, kick.restart(after: Self.kickMilliseconds, at: now) {
      round.answers.append(.kick)
      referrers.noteKick()
    }
    for (key, use) in backlog.takeOldest(bounds.batchKeys) {
      sending[key] = use
      let refs = use == .upload ? unreportedRefs.refs(of: key) : nil
      round.reports.append(Report(key: key, use: use, needsLook: use == .upload, refs: refs))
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
    ownDeletions.prepend(contentsOf: unsent.deletions)
    for (key, use) in sending where use == .upload {
      if backlog.use(of: key) != .upload { unreportedRefs.remove(key) }
    }
    if found.count > 2 * bounds.batchKeys {
      found = []
      isListingOwed = true
    }
    refusedHits.subtract(sending.keys)
    if refusedHits.count > Self.maxRefusedHits { refusedHits = [] }
    refusedHits.formUnion(refused)
    sending.removeAll(keepingCapacity: true)
    isSendingFound = false
  }

  private func mayBeDeleted(_ key: Bytes) -> Bool {
    deleted.recently.mayContain(key) || deleted.earlier.mayContain(key)
  }

  // MARK: Looks that hang

  package func mayLook(at key: Bytes) -> Bool { lateLooks.count < Self.maxLateLooks && !lateLooks.contains(key) }

  package mutating func beginLateLook(at key: Bytes) { lateLooks.insert(key) }

  /// An adoption gives its size to an entry that has none.
  package mutating func endLateLook(at key: Bytes, size: Int?) {
    lateLooks.remove(key)
    if let size { found.append(Report(key: key, use: nil, size: size)) }
  }

  // MARK: Listings of the store

  package var needsListing: Bool { isListingOwed || (backlog.hasOverflow && backlog.count < bounds.batchKeys) }

  package var hasRoomForAdoption: Bool { found.count < bounds.batchKeys }
  package var hasAdoptions: Bool { !found.isEmpty }

  /// Whether the sidecar has got all blobs that the listing has found; nil while some are on their way.
  package var isListingDelivered: Bool? {
    if isListingOwed { return false }
    return hasAdoptions || isSendingFound ? nil : true
  }

  package mutating func beginListing(atMilliseconds now: Int64) {
    listingStartMilliseconds = now
    isListingOwed = false
    backlog.beginListing()
    deleted.earlier = deleted.recently
    deleted.recently.removeAll()
  }

  /// Returns false if the batch is full. The listing has to wait then.
  package mutating func adopt(_ key: Bytes, size: Int, writtenMilliseconds: Int64? = nil) -> Bool {
    guard hasRoomForAdoption else { return false }
    var report = Report(key: key, use: nil, size: size, writtenMilliseconds: writtenMilliseconds)
    report.listedAtMilliseconds = listingStartMilliseconds
    found.append(report)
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
