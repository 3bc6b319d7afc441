import Primitives
import SidecarCore
import TextFormats

/// Says whether a cache's TTL fits its use, and what other TTLs would change.
package struct Advice: Hashable, Sendable {
  package enum Verdict: String, Hashable, Sendable {
    case longer
    case shorter
    case right
    /// Entries go because the cache or the disk is full. A longer TTL would change nothing.
    case size
    /// Too little has been observed.
    case unknown
  }

  package struct Option: Hashable, Sendable {
    package var ttlMilliseconds: Int64
    /// Hits in the observed time.
    package var hits: Int64
    /// The change as a share of the hits with the present TTL.
    package var hitsChange: Double
    /// More entries and bytes in the cache; negative: less.
    package var change: EntryAmount
  }

  package var verdict: Verdict
  package var text: String
  /// All TTLs that can be judged, the present one included, in ascending order. Empty if nothing can be said.
  package var options: [Option] = []

  /// - Parameter live: what the cache holds with the present TTL.
  package func encode(live: EntryAmount, into writer: inout JSONWriter) {
    writer.member("text", text)
    writer.member("verdict", verdict.rawValue)
    writer.array("options") { writer in
      for option in options {
        writer.object { writer in
          writer.member("ttl", secondsOfMilliseconds: option.ttlMilliseconds)
          writer.member("hits", option.hits)
          writer.member("hits_change", thousandths: Int64((option.hitsChange * 1_000).rounded()))
          writer.member("bytes", live.bytes + option.change.bytes)
          writer.member("bytes_change", option.change.bytes)
          writer.member("entries_change", option.change.entries)
        }
      }
    }
  }
}

/// Gives the advice for one cache.
package struct Advisor {
  package var policy: CachePolicy
  package var live: EntryAmount

  package init(policy: CachePolicy, live: EntryAmount) {
    self.policy = policy
    self.live = live
  }

  /// TTLs that a person would choose, in seconds.
  private static let choices: [Int64] =
    [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200]
    + [1, 2, 3, 5, 7, 10, 14, 21, 30, 45, 60].map { $0 * 86_400 }
  /// Only TTLs within this factor of the present one are considered.
  private static let farthest: Int64 = 8
  private static let leastHits: Int64 = 100
  /// A longer TTL must bring this share of more hits.
  private static let worthwhileGain = 0.01
  /// A shorter one may lose this share of the hits if it saves that share of the space.
  private static let tolerableLoss = 0.005
  private static let worthwhileSaving = 0.1

  package func advice(_ book: AgeBook) -> Advice {
    let sum = book.sum
    let hits = sum.total(.hit).entries + sum.coalescedHits
    // Once until the first entries go, and once to count them.
    let needed = 2 * policy.ttlMilliseconds
    let isEarly = book.observedMilliseconds < needed
    let options = isEarly ? [] : options(book)
    let aged = sum.total(.expired).entries + sum.total(.inherited).entries
    if hits >= Self.leastHits, sum.total(.squeezed).entries > aged {
      return full(sum, hits, options)
    }
    let present = Self.text(policy.ttlMilliseconds)
    guard hits >= Self.leastHits, !isEarly else {
      return Advice(
        verdict: .unknown,
        text:
          "Too little has been observed: \(Figures.count(hits, "hit")) in \(Self.text(book.observedMilliseconds)). A "
          + "TTL of \(present) can be judged after \(Self.leastHits) hits and \(Self.text(needed)).")
    }
    guard sum.total(.expired).entries > 0 else {
      return Advice(
        verdict: .unknown,
        text: "No entry has been evicted for its age after a reported use, so the TTL of \(present) cannot be judged.",
        options: options.filter { $0.ttlMilliseconds <= policy.ttlMilliseconds })
    }
    let (verdict, text) = judgement(options)
    return Advice(verdict: verdict, text: text, options: options)
  }

  /// The advice from old logs. Sets `live` to what the present TTL would have kept.
  package mutating func advice(_ past: inout PastUses) -> Advice {
    let (present, span) = (policy.ttlMilliseconds, past.spanMilliseconds)
    let ttls = ttls.filter { $0 <= span / 2 }
    let outcomes = past.outcomes(of: ttls)
    guard let today = ttls.firstIndex(of: present).map({ outcomes[$0] }), today.hits >= Self.leastHits else {
      return Advice(
        verdict: .unknown,
        text: "The logs have too few uses, over \(Self.text(span)). A TTL of \(Self.text(present)) can be judged with "
          + "\(Self.leastHits) hits and \(Self.text(2 * present)) of logs.")
    }
    live = today.kept
    let options = zip(ttls, outcomes).map { ttl, outcome in
      Advice.Option(
        ttlMilliseconds: ttl, hits: outcome.hits, hitsChange: Double(outcome.hits) / Double(today.hits) - 1,
        change: EntryAmount(
          entries: outcome.kept.entries - today.kept.entries, bytes: outcome.kept.bytes - today.kept.bytes))
    }
    let (verdict, text) = judgement(options)
    return Advice(verdict: verdict, text: text, options: options)
  }

  // MARK: Options

  /// The present TTL and the choices near it, in ascending order.
  private var ttls: [Int64] {
    Set(Self.choices.map { $0 * 1_000 } + [policy.ttlMilliseconds]).sorted().filter {
      $0 * Self.farthest >= policy.ttlMilliseconds && $0 <= policy.ttlMilliseconds * Self.farthest
    }
  }

  /// Older logs do not change the advice.
  package var longestPastMilliseconds: Int64 { 2 * (ttls.last ?? 0) + policy.ttlMilliseconds }

  private var lease: RetentionModel.Lease {
    RetentionModel.Lease(
      ttlMilliseconds: policy.ttlMilliseconds, windowMilliseconds: policy.windowMilliseconds,
      jitterPercent: policy.jitterPercent)
  }

  private func options(_ book: AgeBook) -> [Advice.Option] {
    let lease = lease
    let model = RetentionModel(book, lease: lease)
    let today = model.outcome(ttlMilliseconds: policy.ttlMilliseconds)
    let days = Double(book.observedMilliseconds) / 86_400_000
    return ttls.filter { isJudged($0, lease, book) }.map { ttl in
      let outcome = model.outcome(ttlMilliseconds: ttl)
      return Advice.Option(
        ttlMilliseconds: ttl, hits: Int64((outcome.hits * days).rounded()),
        hitsChange: today.hits > 0 ? outcome.hits / today.hits - 1 : 0,
        change: EntryAmount(
          entries: max(-live.entries, Int64((outcome.entries - today.entries).rounded())),
          bytes: max(-live.bytes, Int64((outcome.bytes - today.bytes).rounded()))))
    }
  }

  /// A longer TTL is judged when evicted entries have been remembered for twice the time that it adds: once until the
  /// first of them would have gone, and once to count.
  private func isJudged(_ ttl: Int64, _ lease: RetentionModel.Lease, _ book: AgeBook) -> Bool {
    if ttl <= policy.ttlMilliseconds { return true }
    let added = Int64(lease.with(ttlMilliseconds: ttl).granted(1) - lease.granted(0))
    return added <= policy.chronicleMilliseconds
      && book.observedMilliseconds(after: book.regretsSince + added) >= Double(added)
  }

  // MARK: Judgement

  private func judgement(_ options: [Advice.Option]) -> (Advice.Verdict, String) {
    let longer = options.filter { $0.ttlMilliseconds > policy.ttlMilliseconds }
    var best: Advice.Option?
    // A still longer TTL must be worth its additional space.
    for option in longer where option.hitsChange - (best?.hitsChange ?? 0) >= Self.worthwhileGain { best = option }
    let present = Self.text(policy.ttlMilliseconds)
    if let best {
      return (
        .longer,
        "With \(Self.text(best.ttlMilliseconds)) instead of \(present) you would keep \(Self.percent(best.hitsChange)) "
          + "more hits, for \(amount(best.change)) more."
      )
    }
    let shorter = options.first { option in
      option.ttlMilliseconds < policy.ttlMilliseconds && -option.hitsChange <= Self.tolerableLoss
        && savedShare(option) >= Self.worthwhileSaving
    }
    if let shorter {
      return (
        .shorter,
        "With \(Self.text(shorter.ttlMilliseconds)) instead of \(present) you would lose "
          + "\(Self.percent(-shorter.hitsChange)) of the hits and save \(amount(shorter.change))."
      )
    }
    guard let next = longer.last else {
      return (.right, "A TTL of \(present) fits. Longer ones can be judged later.")
    }
    return (
      .right,
      "A TTL of \(present) fits: \(Self.text(next.ttlMilliseconds)) would keep \(Self.percent(next.hitsChange)) "
        + "more hits, for \(amount(next.change)) more."
    )
  }

  private func savedShare(_ option: Advice.Option) -> Double {
    live.bytes > 0
      ? -Double(option.change.bytes) / Double(live.bytes)
      : -Double(option.change.entries) / Double(max(1, live.entries))
  }

  private func full(_ sum: AgeLedger, _ hits: Int64, _ options: [Advice.Option]) -> Advice {
    let gone = sum.total(.squeezed).entries
    let age = Int64(sum.seconds[AgeEvent.squeezed.rawValue] / Double(gone)) * 1_000
    let missed = sum.total(.missed).entries
    let share = Self.percent(Double(missed) / Double(hits + missed))
    return Advice(
      verdict: .size,
      text: "The cache is full: entries go \(Self.text(age)) after their last use, before the TTL of "
        + "\(Self.text(policy.ttlMilliseconds)). \(share) of the requests came for such entries. Only more space helps.",
      options: options.filter { $0.ttlMilliseconds <= policy.ttlMilliseconds })
  }

  // MARK: Words

  /// Bytes, or entries if no sizes are known.
  private func amount(_ change: EntryAmount) -> String {
    live.bytes > 0
      ? Figures.bytes(change.bytes.magnitudeAsInt64) : "\(Figures.count(change.entries.magnitudeAsInt64, "entry"))"
  }

  /// `3 %`; with a decimal below ten.
  private static func percent(_ share: Double) -> String {
    let percent = max(0, share) * 100
    let text = percent < 9.95 ? Figures.oneDecimal(percent) : Figures.count(Int64(percent.rounded()))
    return (text.hasSuffix(".0") ? String(text.dropLast(2)) : text) + " %"
  }

  /// `14 days`, `1 hour`, `1 day 12 hours`
  package static func text(_ milliseconds: Int64) -> String {
    var rest = max(0, milliseconds / 1_000)
    var parts: [String] = []
    for (name, unit) in [("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1)] as [(String, Int64)] {
      let count = rest / unit
      rest %= unit
      if count > 0 { parts.append("\(count) \(name)\(count == 1 ? "" : "s")") }
      if parts.count == 2 || (!parts.isEmpty && count == 0) { break }
    }
    return parts.isEmpty ? "less than a second" : parts.joined(separator: " ")
  }
}

extension Int64 {
  fileprivate var magnitudeAsInt64: Int64 { self < 0 ? 0 &- self : self }
}
