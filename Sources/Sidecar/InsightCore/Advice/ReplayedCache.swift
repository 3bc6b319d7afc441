import SidecarCore
import SpaceRule

/// What a cache holds during one replay. An entry is known by the place of its last use.
struct ReplayedCache {
  /// A cache that stays above its limit is planned for again after this part of the limit or of the minimum age.
  private static let retryShare: Int64 = 32

  private let replay: UseReplay
  private let limit: SizeLimit?
  /// The part of the limit and of the pins that falls to the sample.
  private let sampleLimit: SizeLimit?
  private let pinnedBytes: Int64
  private var isStored: [Bool]
  /// Entries are only in these places.
  private var places = 0..<0
  private var held = EntryAmount()
  private var now = Int64.min
  private var nextPlan: (at: Int64, bytes: Int64)?
  private var entryMilliseconds = 0.0
  private var byteMilliseconds = 0.0
  private var outcome = UseReplay.Outcome()

  init(_ replay: UseReplay, limit: SizeLimit?, pinnedBytes: Int64) {
    self.replay = replay
    self.limit = limit
    self.pinnedBytes = Int64(nearest: Double(pinnedBytes) / replay.byteWeight)
    sampleLimit = limit?.scaled(by: 1 / replay.byteWeight)
    isStored = Array(repeating: false, count: replay.uses.count)
  }

  /// Ends the present moment, and lets the time until the next one pass.
  mutating func advance(to time: Int64) {
    guard time > now else { return }
    let unlimitedBytes = held.bytes
    keepLimit()
    if time >= replay.period.peakFrom {
      let limitedBytes = min(unlimitedBytes, (sampleLimit?.highBytes ?? .max) - pinnedBytes)
      outcome.peak.bytes = max(outcome.peak.bytes, held.bytes, limitedBytes)
      outcome.peak.entries = max(outcome.peak.entries, held.entries)
    }
    let measured = Double(max(0, time - max(now, replay.period.measuredFrom)))
    entryMilliseconds += measured * Double(held.entries)
    byteMilliseconds += measured * Double(held.bytes)
    now = time
  }

  mutating func take(_ place: Int) {
    let use = replay.uses[place]
    var wasThere = replay.trustsFirstHits && use.kind == .hit
    if let before = replay.previous[place] {
      wasThere = isStored[before]
      remove(before)
    }
    places = places.lowerBound..<place + 1
    guard use.kind != .removal else { return }
    if !wasThere, use.kind != .adoption, use.at >= replay.period.measuredFrom {
      outcome.misses += 1
      if use.kind == .miss { outcome.realMisses += 1 }
    }
    if limit?.isOversized(bytes: replay.sizes[place], idleMilliseconds: 0) == true { return }
    isStored[place] = true
    held += EntryAmount(entries: 1, bytes: replay.sizes[place])
  }

  mutating func remove(_ place: Int) {
    guard isStored[place] else { return }
    isStored[place] = false
    held = held - EntryAmount(entries: 1, bytes: replay.sizes[place])
  }

  mutating func finish() -> UseReplay.Outcome {
    advance(to: replay.period.until + 1)
    let measured = Double(max(1, now - replay.period.measuredFrom))
    outcome.meanEntries = entryMilliseconds / measured
    outcome.meanBytes = byteMilliseconds / measured
    return outcome
  }

  // MARK: The size limit

  private mutating func keepLimit() {
    guard let limit = sampleLimit, countedBytes(limit) > limit.highBytes else { return }
    if let nextPlan, now < nextPlan.at, held.bytes < nextPlan.bytes { return }
    places = places.drop { !isStored[$0] }
    var store = SpacePlan.Store()
    store.sizeLimit = limit
    store.remainingBytes = held.bytes + pinnedBytes
    store.undeletableBytes = pinnedBytes
    let oldest = oldestEntries(bytes: countedBytes(limit) - limit.lowBytes)
    for place in oldest { store.candidates.add(rank(place), UseOrder.Gain(folderBytes: replay.sizes[place])) }
    let decision = SpacePlan(for: [store], now: now).decisions[0]
    for place in oldest where decision.takes(rank(place)) { squeeze(place) }
    nextPlan = nil
    if countedBytes(limit) > limit.highBytes {
      nextPlan = (now + limit.minAgeMilliseconds / Self.retryShare, held.bytes + limit.highBytes / Self.retryShare)
    }
  }

  private func countedBytes(_ limit: SizeLimit) -> Int64 { held.bytes + limit.counted(ofUndeletable: pinnedBytes) }

  private func oldestEntries(bytes: Int64) -> [Int] {
    var oldest: [Int] = []
    var missingBytes = bytes
    for place in places where isStored[place] {
      guard missingBytes > 0 else { break }
      oldest.append(place)
      missingBytes -= replay.sizes[place]
    }
    return oldest
  }

  /// The plan wants a name that is random in its lower bytes, and the upper ones keep the order of the places.
  private func rank(_ place: Int) -> UseOrder.Rank {
    let use = replay.uses[place]
    return UseOrder.Rank(usedMilliseconds: use.at, name: UInt64(place) << 32 | UInt64(use.key))
  }

  private mutating func squeeze(_ place: Int) {
    remove(place)
    guard now >= replay.period.measuredFrom else { return }
    outcome.squeezes += 1
    if now - replay.uses[place].at <= replay.policy.windowMilliseconds { outcome.blindSqueezes += 1 }
  }
}
