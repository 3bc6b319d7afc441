import Logging
import Primitives
import SidecarCore
import Synchronization
import TextFormats

/// Warns about caches whose entries age although no use is reported. `QuietWatch` decides when to warn. The counts that
/// follow every change, or a walk over the cache, tell how much will be lost, and when.
package final class QuietKeeper: Sendable {
  package struct Warning: Hashable, Sendable {
    /// Wall time, milliseconds since 1970.
    package var quietSinceMilliseconds: Int64
    package var entries: Int
    package var bytes: Int64
    package var firstLossAtMilliseconds: Int64
    package var emptyAtMilliseconds: Int64
    /// The setting that would keep the entries.
    package var setting: String
  }

  private struct Cache {
    var watch: QuietWatch
    var warning: Warning?
    var walkedAt: Int64?
    var loggedAt: Int64?
    var isSilentForTTL = false
  }

  private static let minRepeatMilliseconds: Int64 = 3_600_000
  /// The longest pause between the first loss and the next walk. Often many entries go at that moment.
  private static let maxLossPauseMilliseconds: Int64 = 10_000

  private let context: SidecarContext
  private let hearing: HearingKeeper
  private let decider: EvictionDecider
  /// See `Sidecar.Setup.warnsWhenQuiet`.
  private let warns: Bool
  private let logger: Logger
  private let states = Mutex<[String: Cache]>([:])

  init(
    context: SidecarContext, hearing: HearingKeeper, decider: EvictionDecider, warns: Bool, logger: Logger
  ) {
    self.context = context
    self.hearing = hearing
    self.decider = decider
    self.warns = warns
    self.logger = logger
  }

  /// Nil while hits are reported, while a policy keeps the entries, and when there is nothing to lose.
  package func warning(of cache: String) -> Warning? { states.withLock { $0[cache]?.warning } }

  /// Whether `silence` keeps entries although no use has been reported for more than the TTL.
  package func isSilentForTTL(_ cache: String) -> Bool { states.withLock { $0[cache]?.isSilentForTTL == true } }

  /// Runs until cancelled.
  func run() async {
    while true {
      do { try await context.clock.sleepUntilTick() } catch { return }
      await look()
    }
  }

  /// Runs one round. `run` does this every second.
  package func look() async {
    for cache in context.caches.values {
      do { try await look(at: cache) } catch {
        logger.debug(
          "cannot determine whether uses of a cache are still being reported",
          metadata: ["cache": "\(cache.name)", "error": "\(error)"])
      }
    }
  }

  private func look(at cache: SidecarCache) async throws {
    let policy = cache.policy
    let now = try await context.store.leaseTime()
    let records = try await hearing.reading(
      of: cache.name, at: now, maxAgeMilliseconds: policy.hearingBeatMilliseconds
    ).hearing
    let wall = context.clock.wallMilliseconds()
    let (since, isDue) = states.withLock { states -> (Int64?, Bool) in
      var own = states[cache.name] ?? Cache(watch: QuietWatch(at: now))
      let since = own.watch.look(records, policy, at: now)
      if since == nil { (own.warning, own.walkedAt) = (nil, nil) }
      states[cache.name] = own
      let pause = policy.ttlMilliseconds / 8
      // Until the first entry goes, another walk over an unused cache would find the same.
      let lossPause = min(pause, Self.maxLossPauseMilliseconds)
      if let warning = own.warning, wall < warning.firstLossAtMilliseconds + lossPause { return (since, false) }
      return (since, own.walkedAt.map { now - $0 >= pause } ?? true)
    }
    noteSilence(of: cache, records, at: now)
    // While many entries go, a walk over all says little and would only delay them.
    guard warns, let since, isDue, !decider.isBehind else { return }
    let warning = try await warning(cache, quietForMilliseconds: now - since)
    let mustLog = states.withLock { states -> Bool in
      states[cache.name]?.warning = warning
      states[cache.name]?.walkedAt = now
      let pause = max(policy.ttlMilliseconds / 2, Self.minRepeatMilliseconds)
      // Only one sidecar logs the warning.
      guard warning != nil, context.metrics.snapshot.isEvictor,
        states[cache.name]?.loggedAt.map({ now - $0 >= pause }) ?? true
      else { return false }
      states[cache.name]?.loggedAt = now
      return true
    }
    if mustLog, let warning { log(warning, cache.name) }
  }

  private func noteSilence(of cache: SidecarCache, _ records: CacheHearing, at now: Int64) {
    let policy = cache.policy
    let silentMilliseconds =
      records.state(policy, at: now) == .silent ? now - (records.quietSinceMilliseconds ?? now) : 0
    let hasEntries = context.caches.totals.withLock { $0.totals[cache.name]?.liveEntries ?? 0 } > 0
    let isSilent = hasEntries && silentMilliseconds > policy.ttlMilliseconds
    let isNews = isSilent && !isSilentForTTL(cache.name)
    states.withLock { $0[cache.name]?.isSilentForTTL = isSilent }
    guard isNews else { return }
    let since = TimestampText.text(milliseconds: context.clock.wallMilliseconds() - silentMilliseconds)
    logger.warning(
      """
      a cache has been silent for longer than its TTL, so none of its entries expires: if builds use it, repair the \
      reporting of their hits
      """, metadata: ["cache": "\(cache.name)", "silent-since": "\(since)"])
  }

  private func warning(_ cache: SidecarCache, quietForMilliseconds quiet: Int64) async throws -> Warning? {
    let forecast = try await forecast(of: cache)
    guard forecast.entries > 0 else { return nil }
    let wall = context.clock.wallMilliseconds()
    return Warning(
      quietSinceMilliseconds: wall - quiet, entries: forecast.entries, bytes: forecast.bytes,
      firstLossAtMilliseconds: wall + forecast.firstLossMilliseconds,
      emptyAtMilliseconds: wall + forecast.lastLossMilliseconds,
      setting: CachePolicy.advisedSilence(forTTLMilliseconds: cache.policy.ttlMilliseconds))
  }

  private func forecast(of cache: SidecarCache) async throws -> QuietForecast {
    let alone = hearing.account(of: cache).aloneMilliseconds
    if let known = cache.insight.update({ $0.quietForecast(at: $1, aloneForMilliseconds: alone) }) { return known }
    let rules = cache.rules
    var forecast = QuietForecast()
    try await context.walk(cache, context.aging(of: cache)) { forecast.add($0, isPinned: rules.isPinned($0.key)) }
    return forecast
  }

  private func log(_ warning: Warning, _ cache: String) {
    logger.warning(
      """
      nobody has reported any use of a cache for long, and its entries keep aging: if the cache is in use, \
      repair the reporting; if it is only idle, set `silence` in its policy to keep the entries
      """,
      metadata: [
        "cache": "\(cache)", "quiet-since": "\(TimestampText.text(milliseconds: warning.quietSinceMilliseconds))",
        "entries": "\(warning.entries)",
        "first-loss": "\(TimestampText.text(milliseconds: warning.firstLossAtMilliseconds))",
        "empty": "\(TimestampText.text(milliseconds: warning.emptyAtMilliseconds))", "setting": "\(warning.setting)",
      ])
  }
}

extension QuietKeeper.Warning {
  package func encode(into writer: inout JSONWriter) {
    writer.member("since", timestamp: quietSinceMilliseconds)
    writer.member("entries", entries)
    writer.member("bytes", bytes)
    writer.member("first_loss", timestamp: firstLossAtMilliseconds)
    writer.member("empty", timestamp: emptyAtMilliseconds)
    writer.member("setting", setting)
  }
}
