import InsightCore
import SidecarCore

/// Compares the advice, which knows a cache only under its present settings, with replays under the other settings.
package struct AdviceCheck {
  package struct Comparison {
    package var option: Advice.Option
    /// The predicted figure divided by that of the replay, less one.
    package var missesError: Double
    package var meanError: Double
    package var peakError: Double
  }

  /// One way in which a cache is set up and used.
  package enum Scene: String, CaseIterable, Sendable {
    case plain = "no other setting"
    case silence = "`silence=1d`"
    case limit = "a size limit of a third of the peak"
    case jobs = "ten jobs for a build"
  }

  package let advice: Advice
  package private(set) var comparisons: [Comparison] = []

  /// Nil if the trace is too short for an advice.
  package init?(_ given: CacheTrace, _ scene: Scene) throws {
    let trace = scene == .jobs ? given.with(jobs: 10) : given
    func policy(ttlMilliseconds: Int64 = 7 * CacheTrace.day, limitBytes: Int64?) throws -> CachePolicy {
      let silence = scene == .silence ? ",silence=1d" : ",silence=off"
      let size = limitBytes.map { ",size=\($0)" } ?? ""
      return try CachePolicy(flag: "c:ttl=\(ttlMilliseconds / 1_000)s\(silence)\(size)")
    }
    var limitBytes: Int64?
    if scene == .limit { limitBytes = CacheReplay(trace, try policy(limitBytes: nil)).history.peakBytes(from: 0) / 3 }
    let present = try policy(limitBytes: limitBytes)
    guard let given = CacheReplay(trace, present, advises: true).advice(), let from = given.advice.measuredFrom else {
      return nil
    }
    advice = given.advice
    for option in advice.options + advice.sizes {
      let other = try policy(ttlMilliseconds: option.ttlMilliseconds, limitBytes: option.limitBytes)
      let history = CacheReplay(trace, other).history
      let peakBytes = history.peakBytes(from: given.since + present.ttlMilliseconds)
      comparisons.append(
        Comparison(
          option: option, missesError: Double(option.misses) / Double(history.misses(from: from)) - 1,
          meanError: Double(option.mean.bytes) / history.meanBytes(from: from) - 1,
          peakError: Double(option.peak.bytes) / Double(peakBytes) - 1))
    }
  }
}
