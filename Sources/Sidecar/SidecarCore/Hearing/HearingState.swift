/// One sidecar's hearing of one cache. It turns the state of the hooks into the sidecar's record, and into the gaps and stops
/// of the cache's history.
package struct HearingState: Hashable, Sendable {
  /// The state of all hooks of the cache together.
  package enum Hooks: Hashable, Sendable {
    /// `haveEverything`: all of them are logs that were read on from where the sidecar had left them.
    case working(haveEverything: Bool)
    /// A log has lines from a time in which the sidecar could not take them.
    case behind
    case faulty
  }

  private typealias Span = HearingHistory.Span

  /// After an absence up to this length, the quiet time of `QuietCache` does not begin again.
  static let restartGraceMilliseconds: Int64 = 2 * CacheHearing.beatMilliseconds
  /// The store's clock counts as stopped when it has fallen behind the process's by this much.
  private static let leastStopMilliseconds: Int64 = 2_000
  /// A record is written up to this long after it is due.
  private static let lateBeatMilliseconds: Int64 = 2_000

  package private(set) var record: HearingRecord
  /// The gaps and stops that the store's history may not have yet.
  package private(set) var unsaved = HearingHistory()
  /// A time in which this sidecar took no reports. It becomes a gap unless logs deliver them afterwards.
  private var absence: Span?
  /// The beginning of the present fault of a hook.
  private var faultSince: Int64?
  private var silentSince: Int64?
  /// The process's clock less the store's, at the last stop.
  private var offsetMilliseconds: Int64

  /// Called when the sidecar `name` starts. `hearing` has the records of all sidecars, and `steady` is the process's clock.
  /// `addedMilliseconds` of its downtime have been added to the store's clock.
  package init(
    of name: String, in hearing: CacheHearing, _ policy: CachePolicy, at now: StoreMoment, steady: Int64,
    addedMilliseconds: Int64 = 0
  ) {
    let time = now.storeMilliseconds
    offsetMilliseconds = steady - time
    record = hearing.records[name] ?? HearingRecord()
    let own = hearing.records[name]
    // The start of another sidecar is not a report, so it does not end the cache's silence. A new cache has had no
    // reports yet, and its silence is counted from now.
    if own == nil { record.reportedAtMilliseconds = hearing.quietSinceMilliseconds ?? time }
    if record.isDeaf { faultSince = record.unheardUntilMilliseconds }
    // Without other sidecars, the store's clock has stopped with this one, at the latest when its next record was due.
    let peers = hearing.withoutAttached
    let hasOthers = peers.presences(policy, at: time).contains { $0.key != name && $0.value != .removed }
    let latest = peers.records.values.max { $0.aliveAtMilliseconds < $1.aliveAtMilliseconds }
    if let last = own ?? (hasOthers ? nil : latest) {
      let (passed, real) = (time - last.aliveAtMilliseconds, now.wallMilliseconds - last.aliveWallMilliseconds)
      let stopped = min(max(0, real - passed), CachePolicy.maxTTLMilliseconds)
      unsaved.add(stop: Span(from: last.aliveAtMilliseconds, until: time, stoppedMilliseconds: stopped))
      let lived = hasOthers ? 0 : CacheHearing.beatMilliseconds + Self.lateBeatMilliseconds
      absence = Span(
        from: min(last.aliveAtMilliseconds + lived, time - addedMilliseconds), until: time, stoppedMilliseconds: stopped
      )
      if !record.isDeaf, max(passed, real) > Self.restartGraceMilliseconds { record.unheardUntilMilliseconds = time }
    }
    live(at: now)
  }

  /// Adds what only this sidecar knows so far.
  package func complete(_ heard: inout HeardTime, _ hooks: Hooks, _ policy: CachePolicy, at now: Int64) {
    heard.history.add(unsaved)
    guard policy.keepsWhenDeaf else { return }
    if let absence, hooks == .faulty || hooks == .working(haveEverything: false) { heard.history.add(gap: absence) }
    if case .working = hooks { return }
    // A log that is being read may still deliver the absence, which then gives no allowance.
    let since = faultSince ?? absence?.until ?? now
    heard.missingSinceMilliseconds = min(since, heard.missingSinceMilliseconds ?? since)
  }

  // MARK: Events

  /// Whether the store's clock seems to have stood still. Only a fresh answer of the store proves it.
  package func suspectsStop(at now: Int64, steady: Int64) -> Bool {
    stoppedMilliseconds(at: now, steady: steady) >= Self.leastStopMilliseconds
  }

  package func stoppedMilliseconds(at now: Int64, steady: Int64) -> Int64 { steady - now - offsetMilliseconds }

  /// Called after the store has answered. `wasCutOff`: it had not answered the time before.
  package mutating func reachedStore(at now: Int64, steady: Int64, wasCutOff: Bool) {
    let stopped = suspectsStop(at: now, steady: steady) ? stoppedMilliseconds(at: now, steady: steady) : 0
    offsetMilliseconds = min(offsetMilliseconds + stopped, steady - now)
    guard stopped > 0 || wasCutOff else { return }
    let span = Span(from: record.aliveAtMilliseconds, until: now, stoppedMilliseconds: stopped)
    unsaved.add(stop: span)
    absence = Span(
      from: absence?.from ?? span.from, until: now, stoppedMilliseconds: stopped + (absence?.stoppedMilliseconds ?? 0))
  }

  /// Returns whether the record has changed in a way that concerns evictions. `hasCompany`: other sidecars may be evicting.
  package mutating func update(_ hooks: Hooks, _ policy: CachePolicy, hasCompany: Bool, at now: Int64) -> Bool {
    var gaps: [Span?] = []
    if hooks == .faulty {
      faultSince = faultSince ?? now
    } else if let since = faultSince.take() {
      gaps.append(Span(from: since, until: now))
    }
    switch hooks {
    case .behind: absence = absence ?? Span(from: now, until: now)
    case .working(haveEverything: true): absence = nil
    case .working, .faulty: gaps.append(absence.take())
    }
    for case let gap? in gaps where policy.keepsWhenDeaf { unsaved.add(gap: gap) }
    let since = faultSince ?? (hasCompany ? absence?.from : nil)
    guard (since != nil) != record.isDeaf else { return false }
    record.isDeaf = since != nil
    record.unheardUntilMilliseconds = since ?? now
    return true
  }

  /// Follows the cache's silence. `hearing` has the records from before the reports that `hasReports` stands for. Returns
  /// whether a silence has ended.
  package mutating func update(hasReports: Bool, _ hearing: CacheHearing, _ policy: CachePolicy, at now: Int64) -> Bool
  {
    let present = hearing.silence(policy, at: now)?.from
    let since = present ?? silentSince
    if hasReports { record.reportedAtMilliseconds = max(record.reportedAtMilliseconds, now) }
    silentSince = hasReports ? nil : present
    guard let since, silentSince == nil else { return false }
    // Another sidecar may have had the report that has ended it.
    let reported = hearing.quietSinceMilliseconds ?? since
    let end = policy.maxSilenceMilliseconds.map { min(now, since + $0) } ?? now
    unsaved.add(gap: Span(from: since, until: reported > since ? min(reported, end) : end))
    if !record.isDeaf { record.unheardUntilMilliseconds = now }
    return true
  }

  /// Records under which settings reports have arrived. Returns true if these are others than before.
  package mutating func heard(settingsChecksum: UInt32) -> Bool {
    defer { record.settingsChecksum = settingsChecksum }
    return settingsChecksum != record.settingsChecksum
  }

  package mutating func live(at now: StoreMoment) {
    record.aliveAtMilliseconds = max(record.aliveAtMilliseconds, now.storeMilliseconds)
    record.aliveWallMilliseconds = now.wallMilliseconds
  }

  /// The store's history has this part of `unsaved` now.
  package mutating func saved(_ history: HearingHistory) { if unsaved == history { unsaved = HearingHistory() } }
}
