import InsightCore
import ServerMetrics
import SidecarCore
import Synchronization

/// The way in which a request came in.
package enum HookKind: String, Hashable, Sendable, CaseIterable {
  case http
  case batch
  case syslog
  case tail
  case kernel
  case comparison
  /// Only for the hits that attached sidecars have coalesced.
  case attached

  /// Whether it tells what has happened in the cache. Over HTTP, programs also say what is to happen.
  package var isObserver: Bool { self != .http && self != .batch }
}

/// The entry half's counters, behind one short lock. Coalesced hits of single HTTP calls are counted where they are
/// decided (`SidecarCache.coalescedCount`).
package final class SidecarMetrics: Sendable {
  package struct HitLabels: Hashable, Comparable, Sendable {
    package var cache: String
    package var hook: HookKind
    package var outcome: String

    package static func < (left: HitLabels, right: HitLabels) -> Bool {
      (left.cache, left.hook.rawValue, left.outcome) < (right.cache, right.hook.rawValue, right.outcome)
    }
  }

  package struct LineLabels: Hashable, Comparable, Sendable {
    package var cache: String
    package var hook: HookKind

    package init(cache: String, hook: HookKind) { (self.cache, self.hook) = (cache, hook) }

    package static func < (left: LineLabels, right: LineLabels) -> Bool {
      (left.cache, left.hook.rawValue) < (right.cache, right.hook.rawValue)
    }
  }

  package struct Values: Sendable {
    package var hits: [HitLabels: UInt64] = [:]
    package var lostByHook: [HookKind: UInt64] = [:]
    package var unparsableByHook: [HookKind: UInt64] = [:]
    /// Log lines by their meaning. Lines that belong to no cache are under an empty cache name.
    package var lines: [LineLabels: LineTally] = [:]
    /// The number of log files whose end a hook has missed. The number of lost lines is unknown.
    package var gapsByHook: [HookKind: UInt64] = [:]
    package var renewals: UInt64 = 0
    package var evictions: [String: [EvictionReason: UInt64]] = [:]
    package var scans: UInt64 = 0
    package var unreadableKeys: UInt64 = 0
    /// The part of `hits` that does not show use: see `EntryRequest.reportsUse`.
    var withoutUse: [HitLabels: UInt64] = [:]
    package var isEvictor = false
    /// Renewals of entries that hit entries refer to, by outcome.
    package var touches: [String: UInt64] = [:]
    package var held: UInt64 = 0
    /// Attempts to read what actions refer to, by outcome.
    package var actions: [String: [String: UInt64]] = [:]
    package var lookups: [String: Lookups] = [:]
    /// The entries that subscribers other than janitors have kept, by cache.
    package var vetoes: [String: UInt64] = [:]
    /// Caches above their hard mark, or above their high mark with nothing left that may be evicted.
    package var sizeAlarms: Set<String> = []
    package var waitingToEmit: [String: Int] = [:]
    /// Evictions for which there is no subscriber, at the last scan.
    package var unclaimed: [String: Int] = [:]
    package var unclaimedDropped: UInt64 = 0
    var lag = Histogram(bounds: Histogram.lagBounds)
    var idle: [String: Histogram] = [:]
  }

  private let values = Mutex(Values())

  package init() {}

  package var snapshot: Values { values.withLock { $0 } }

  package func countHit(cache: String, hook: HookKind, outcome: String, _ count: UInt64 = 1, withoutUse: UInt64 = 0) {
    let labels = HitLabels(cache: cache, hook: hook, outcome: outcome)
    values.withLock { values in
      values.hits[labels, default: 0] += count
      if withoutUse > 0 { values.withoutUse[labels, default: 0] += min(count, withoutUse) }
    }
  }

  /// `reportsUse` takes the position of a result.
  package func count(
    _ results: [EntryResult], cache: String, hook: HookKind, reportsUse: (Int) -> Bool = { _ in true }
  ) {
    let failure = EntryOutcome.allCases.count
    var counts = [(all: UInt64, withoutUse: UInt64)](repeating: (0, 0), count: failure + 1)
    for (place, result) in results.enumerated() {
      let outcome = if case .success(let outcome) = result { outcome.rawValue } else { failure }
      counts[outcome].all += 1
      if !reportsUse(place) { counts[outcome].withoutUse += 1 }
    }
    for (outcome, count) in counts.enumerated() where count.all > 0 {
      let label = EntryOutcome(rawValue: outcome)?.label ?? "failed"
      countHit(cache: cache, hook: hook, outcome: label, count.all, withoutUse: count.withoutUse)
    }
  }

  package func countLost(_ hook: HookKind, _ count: UInt64) {
    values.withLock { $0.lostByHook[hook, default: 0] += count }
  }

  package func countLines(_ tally: LineTally, cache: String, hook: HookKind) {
    values.withLock { values in
      values.lines[LineLabels(cache: cache, hook: hook), default: LineTally()] += tally
      values.unparsableByHook[hook, default: 0] += tally.unreadable
    }
  }

  package func countGaps(_ hook: HookKind, _ count: UInt64) {
    values.withLock { $0.gapsByHook[hook, default: 0] += count }
  }

  func countRenewals(_ count: Int) { values.withLock { $0.renewals += UInt64(count) } }

  /// `revisions`: nil for an entry that has stayed.
  func countEvictions(_ candidates: [EvictionCandidate], _ revisions: [Int64?]) {
    values.withLock { values in
      var start = 0
      while start < candidates.count {
        // Nearly always, all are of one cache.
        let cache = candidates[start].entry.cache
        let end = candidates[start...].firstIndex { $0.entry.cache != cache } ?? candidates.count
        Self.count(
          candidates[start..<end], revisions, &values.evictions[cache, default: [:]],
          &values.idle[cache, default: Histogram(bounds: Histogram.idleBounds)])
        start = end
      }
    }
  }

  private static func count(
    _ candidates: ArraySlice<EvictionCandidate>, _ revisions: [Int64?], _ counts: inout [EvictionReason: UInt64],
    _ idle: inout Histogram
  ) {
    // Nearly always, all have the same reason.
    var (reason, count) = (EvictionReason.expired, UInt64(0))
    for place in candidates.indices where revisions[place] != nil {
      if candidates[place].reason != reason {
        if count > 0 { counts[reason, default: 0] += count }
        (reason, count) = (candidates[place].reason, 0)
      }
      count += 1
      idle.observe(milliseconds: candidates[place].idleMilliseconds)
    }
    if count > 0 { counts[reason, default: 0] += count }
  }

  func countLag(milliseconds: [Int64]) {
    values.withLock { for time in milliseconds { $0.lag.observe(milliseconds: time) } }
  }

  func countScan(unreadable: Int) {
    values.withLock {
      $0.scans += 1
      $0.unreadableKeys = UInt64(unreadable)
    }
  }

  func countTouch(_ result: EntryResult) {
    let label =
      switch result {
      case .success(let outcome): outcome.label
      case .failure: "failed"
      }
    values.withLock { $0.touches[label, default: 0] += 1 }
  }

  func count(_ lookups: Lookups, of cache: String) {
    values.withLock { $0.lookups[cache, default: Lookups()] += lookups }
  }

  func countVeto(in cache: String) { values.withLock { $0.vetoes[cache, default: 0] += 1 } }

  func countAction(_ cache: String, _ outcome: String) {
    values.withLock { $0.actions[cache, default: [:]][outcome, default: 0] += 1 }
  }

  func countHeld(_ count: Int) { values.withLock { $0.held += UInt64(count) } }

  func setSizeAlarm(_ cache: String, _ isOn: Bool) {
    values.withLock { if isOn { $0.sizeAlarms.insert(cache) } else { $0.sizeAlarms.remove(cache) } }
  }

  func setWaiting(_ cache: String, _ count: Int) { values.withLock { $0.waitingToEmit[cache] = count } }

  func setUnclaimed(_ counts: [String: Int]) { values.withLock { $0.unclaimed = counts } }

  func countUnclaimedDropped(_ count: Int) { values.withLock { $0.unclaimedDropped += UInt64(count) } }

  package func setEvictor(_ isEvictor: Bool) { values.withLock { $0.isEvictor = isEvictor } }
}

extension EntryOutcome {
  /// The label `outcome` of `leasehold_hits_total`.
  package var label: String {
    switch self {
    case .coalesced: "coalesced"
    case .renewed: "renewed"
    case .registered: "registered"
    case .updated: "updated"
    case .known: "known"
    case .revived: "revived"
    case .unknown: "unknown"
    case .evicting: "evicting"
    case .evictionStarted: "evicted"
    }
  }
}

extension EvictionReason {
  /// `why` on the event stream and the label `reason`.
  package var label: String {
    switch self {
    case .expired: "expired"
    case .deleted: "deleted"
    case .size: "size"
    case .cascade: "cascade"
    }
  }
}
