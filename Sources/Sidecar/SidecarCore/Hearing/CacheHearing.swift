import Primitives

/// One sidecar's record of whether it receives one cache's usage reports: the value of `StoreLayout.hearing`. Times are
/// in the store's lease time, except for `aliveWallMilliseconds`.
package struct HearingRecord: Hashable, Sendable {
  /// While the sidecar is deaf, the moment at which that began. Otherwise the end of its last gap, or 0. Sidecars of format
  /// version 2 know of gaps only by this.
  package var unheardUntilMilliseconds: Int64 = 0
  package var isDeaf = false
  /// When the last report arrived.
  package var reportedAtMilliseconds: Int64 = 0
  /// When the sidecar last confirmed that it runs. `aliveWallMilliseconds` is the wall clock at that moment.
  package var aliveAtMilliseconds: Int64 = 0
  package var aliveWallMilliseconds: Int64 = 0
  /// Checksum of the hook settings under which reports have arrived; 0: no report yet.
  package var settingsChecksum: UInt32 = 0
  /// Replaces the checksum when only programs have reported uses, and no hook has.
  package static let toldChecksum: UInt32 = 1

  package init() {}

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 40)
    writer.writeByte(1)
    writer.writeSigned(unheardUntilMilliseconds)
    writer.writeBool(isDeaf)
    writer.writeSigned(reportedAtMilliseconds)
    writer.writeSigned(aliveAtMilliseconds)
    writer.writeSigned(aliveWallMilliseconds)
    writer.writeFixed(settingsChecksum)
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == 1 else { throw .unknownVersion(UInt64(version)) }
    unheardUntilMilliseconds = try reader.readSigned()
    isDeaf = try reader.readBool()
    reportedAtMilliseconds = try reader.readSigned()
    aliveAtMilliseconds = try reader.readSigned()
    aliveWallMilliseconds = try reader.readSigned()
    settingsChecksum = try reader.readFixed()
    try reader.finish()
  }
}

/// The hearing of one cache, from the records of all sidecars.
package struct CacheHearing: Hashable, Sendable {
  package enum State: String, Hashable, Sendable, CaseIterable {
    case hears
    case deaf
    case silent
  }

  /// Interval at which records are written. If a record misses several beats, its sidecar is not running.
  package static let beatMilliseconds: Int64 = 60_000
  private static let runningMilliseconds = 3 * beatMilliseconds
  /// A sidecar that has been away for longer counts as removed. Otherwise removing one would stop all expiry for good.
  private static let maxAbsenceMilliseconds: Int64 = 86_400_000

  /// Records by sidecar.
  package var records: [String: HearingRecord]

  package init(_ records: [String: HearingRecord]) { self.records = records }

  /// The records of the sidecars that use the store themselves, without those that are attached to a member.
  package var withoutAttached: CacheHearing { CacheHearing(records.filter { !AttachedHearing.isAttached($0.key) }) }

  package func state(_ policy: CachePolicy, at now: Int64) -> State {
    if records.contains(where: { Patience($0.key, policy).isDeaf($0.value, at: now) }) { return .deaf }
    return silence(policy, at: now)?.until == now ? .silent : .hears
  }

  /// Completes the stored history with what only the records say: the gap that is open, and the absences of sidecars that
  /// have not come back.
  /// - Parameter stored: nil while sidecars of format version 2 may be running. They note only when their last gap ended,
  ///   and give all entries their whole TTL from then on.
  package func heardTime(_ stored: HearingHistory?, _ policy: CachePolicy, at now: Int64) -> HeardTime {
    var history = stored ?? HearingHistory()
    var open: [Int64] = []
    if let pause = silence(policy, at: now) { pause.until == now ? open.append(pause.from) : history.add(gap: pause) }
    for (name, record) in records where policy.keepsWhenDeaf {
      let patience = Patience(name, policy)
      let since = record.isDeaf ? record.unheardUntilMilliseconds : record.aliveAtMilliseconds
      if patience.isDeaf(record, at: now) {
        open.append(since)
      } else if !patience.isRunning(record, at: now) {
        let awaited = patience.awaitedMilliseconds > patience.runningMilliseconds ? patience.awaitedMilliseconds : 0
        history.add(gap: .init(from: since, until: record.aliveAtMilliseconds + awaited))
      }
      if stored == nil, !record.isDeaf, case let end = record.unheardUntilMilliseconds, end > 0 {
        history.add(gap: .init(from: end, until: end, stoppedMilliseconds: CachePolicy.maxTTLMilliseconds))
      }
    }
    return HeardTime(history, missingSinceMilliseconds: open.min())
  }

  /// One sidecar's state with respect to the cache.
  package enum Presence: Hashable, Sendable {
    case hears
    case deaf
    /// It has stopped and may come back.
    case gone
    /// It stopped so long ago that it counts as removed.
    case removed
  }

  package func presences(_ policy: CachePolicy, at now: Int64) -> [String: Presence] {
    var presences: [String: Presence] = [:]
    for (name, record) in records {
      let patience = Patience(name, policy)
      presences[name] =
        switch (patience.isRunning(record, at: now), patience.isDeaf(record, at: now)) {
        case (true, let isDeaf): isDeaf ? .deaf : .hears
        case (false, let isAwaited): isAwaited ? .gone : .removed
        }
    }
    return presences
  }

  /// For how long certainly none of these sidecars has been running; the longest time if there are none.
  package func absenceMilliseconds(at now: Int64) -> Int64 {
    let lastAlive = records.values.map(\.aliveAtMilliseconds).max()
    return lastAlive.map { max(0, now - $0 - Self.runningMilliseconds) } ?? .max
  }

  /// Time of the last report at any sidecar; nil if there has never been one.
  package var reportedAtMilliseconds: Int64? {
    records.values.filter { $0.settingsChecksum != 0 }.map(\.reportedAtMilliseconds).max()
  }

  /// How long a sidecar's record may be old.
  struct Patience {
    /// Up to this age, the sidecar counts as running.
    let runningMilliseconds: Int64
    /// Up to this age, the sidecar may come back.
    let awaitedMilliseconds: Int64

    /// An attached sidecar may be cut off while its cache serves on, so it is missed soon and awaited long.
    init(_ name: String, _ policy: CachePolicy) {
      if AttachedHearing.isAttached(name) {
        runningMilliseconds = 3 * policy.hearingBeatMilliseconds + AttachedHearing.slackMilliseconds
        awaitedMilliseconds = CacheHearing.maxAbsenceMilliseconds
      } else {
        runningMilliseconds = CacheHearing.runningMilliseconds
        awaitedMilliseconds = min(policy.ttlMilliseconds, CacheHearing.maxAbsenceMilliseconds)
      }
    }

    func isRunning(_ record: HearingRecord, at now: Int64) -> Bool {
      now - record.aliveAtMilliseconds <= runningMilliseconds
    }

    /// A sidecar that has stopped counts as deaf, because its hooks have stopped with it.
    func isDeaf(_ record: HearingRecord, at now: Int64) -> Bool {
      isRunning(record, at: now) ? record.isDeaf : now - record.aliveAtMilliseconds <= awaitedMilliseconds
    }
  }

  /// The time since the last report for which `silence` has stopped the aging. It ends now unless `max-silence` has ended it.
  func silence(_ policy: CachePolicy, at now: Int64) -> HearingHistory.Span? {
    guard let silence = policy.silenceMilliseconds, let last = quietSinceMilliseconds, now - last > silence else {
      return nil
    }
    return .init(
      from: last + silence, until: policy.maxSilenceMilliseconds.map { min(now, last + silence + $0) } ?? now)
  }

  /// Time of the last report at any sidecar, or of the first record if there has been no report; nil without any
  /// record.
  package var quietSinceMilliseconds: Int64? { records.values.map(\.reportedAtMilliseconds).max() }
}
