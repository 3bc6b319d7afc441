import SidecarCore

/// How much may be evicted for one server's disk, and when. Amounts are shares of the caches on that disk.
/// docs/reference/space-rules.md has the rule.
struct EvictionPace: Sendable {
  /// Which way to err.
  enum Pressure: Equatable, Sendable {
    case usual
    /// The only server is below its hard mark, with this part of the mark free. A failed upload is worse than a rebuild.
    case urgent(freePart: Double)
  }

  private struct Trial {
    let round: DiskRound
    let size: EntryAmount
    let isUrgent: Bool
    /// The small round after a pause.
    let isProbe: Bool
    /// The pause that follows if the round does not help.
    let pauseMilliseconds: Int64
    var share: Double { round.evicted.share(of: size) }
    var shareOfOneEntry: Double { EntryAmount(entries: 1).share(of: size) }
    /// Rounded up, or a round of one entry would never grow in a cache that shrinks.
    var doubledShare: Double { 2 * share + shareOfOneEntry / 2 }
  }

  private enum Phase {
    case ready(share: Double, sinceMilliseconds: Int64, pauseMilliseconds: Int64)
    case waitingForAnswers(Trial)
    /// The round has not helped so far.
    case paused(Trial, Waste)
  }

  /// Evictions that have freed nothing.
  private struct Waste {
    let share: Double
    let atMilliseconds: Int64
  }

  /// Rounds in a row whose blobs were all kept. They cost nothing, but the disk stays short.
  private struct Rescues {
    let firstMilliseconds: Int64
    let lastMilliseconds: Int64
  }

  private static let firstShare = 1.0 / 32
  private static let probeShare = 1.0 / 256
  /// Less than a tenth, because the size of the next victim is not known.
  private static let wasteSharePerHour = 1.0 / 14
  private static let hourMilliseconds: Int64 = 3_600_000
  private static let pausesMilliseconds: ClosedRange<Int64> = 2_000...600_000
  /// Leaves time for a report and a round within 30 seconds.
  private static let urgentPauseMilliseconds: Int64 = 25_000
  /// How long a round says something about the disk.
  private static let memoryMilliseconds: Int64 = 60_000
  private static let stalledMilliseconds: Int64 = 10_000

  private var phase = Phase.ready(share: firstShare, sinceMilliseconds: 0, pauseMilliseconds: 0)
  /// Without that of the last round.
  private var wastes: [Waste] = []
  /// Since when the disk has been short, with rounds that free nothing.
  private var futileSinceMilliseconds: Int64?
  private var rescues: Rescues?
  /// The entries without blobs that the last rounds have met in a row.
  private(set) var lost = EntryAmount()

  private var isLastRoundFutile: Bool {
    guard case .paused(_, let waste) = phase else { return false }
    return waste.share > 0
  }

  /// Takes a reading from after the server's answers to the last round.
  mutating func judge(by reading: DiskRound.Reading, isShort: Bool) {
    let now = reading.atMilliseconds
    switch phase {
    case .ready: break
    case .waitingForAnswers(let trial): judge(trial, by: reading, answeredAt: now)
    case .paused(let trial, let waste):
      // In time, the server's other deletions would make up for any round that has taken a bystander's blobs.
      let isFinal = waste.share > 0 && now - waste.atMilliseconds > Self.memoryMilliseconds
      if !isFinal || reading.company != .bystander { judge(trial, by: reading, answeredAt: waste.atMilliseconds) }
    }
    if !isShort { lost = EntryAmount() }
    let areRescuesOver = now - (rescues?.lastMilliseconds ?? now) > Self.memoryMilliseconds
    if !isShort || areRescuesOver { rescues = nil }
    if isShort, isLastRoundFutile {
      futileSinceMilliseconds = futileSinceMilliseconds ?? now
    } else {
      futileSinceMilliseconds = nil
    }
  }

  private mutating func judge(_ trial: Trial, by reading: DiskRound.Reading, answeredAt: Int64) {
    let now = reading.atMilliseconds
    var next = trial.doubledShare
    var pause: Int64 = 0
    switch trial.round.outcome(at: reading, wasFutile: isLastRoundFutile) {
    case .unhelpful(let futilePart):
      lost = EntryAmount()
      // Another program's write can hide a large round. Probes must follow, or the disk would stay short for an hour.
      let stake = reading.company == .none ? min(trial.share, max(Self.firstShare, trial.shareOfOneEntry)) : trial.share
      phase = .paused(trial, Waste(share: stake * futilePart, atMilliseconds: answeredAt))
      return
    case .rescued:
      next = trial.share
      rescues = Rescues(firstMilliseconds: rescues?.firstMilliseconds ?? now, lastMilliseconds: now)
    case .lost where mayBeCountedLate(trial, by: reading, answeredAt: answeredAt):
      phase = .paused(trial, Waste(share: 0, atMilliseconds: answeredAt))
      return
    case .lost:
      lost += trial.round.evicted
      rescues = nil
    case .helped:
      lost = EntryAmount()
      rescues = nil
      // A single upload that the report and the entries show at different times can make a probe look helpful.
      if reading.company != .bystander, !trial.isProbe { wastes = [] }
      // If the disk frees blocks late, an earlier round has shown now, and the last one will take as long.
      let delay = now - (futileSinceMilliseconds ?? now)
      if delay <= Self.urgentPauseMilliseconds { pause = max(0, answeredAt + delay - now) }
    }
    next = max(next, Self.firstShare)
    if reading.company == .bystander {
      // The next entries in the order of use may all be the bystander's.
      let affordable = min(Self.firstShare, max(0, budget(at: now)))
      next = min(next, affordable + trial.round.uploads(until: reading).share(of: trial.size))
    }
    phase = .ready(share: next, sinceMilliseconds: now, pauseMilliseconds: pause)
  }

  /// The server has answered `gone`, but `deleted` has not grown. It may measure less often than it reports.
  private func mayBeCountedLate(_ trial: Trial, by reading: DiskRound.Reading, answeredAt: Int64) -> Bool {
    guard !trial.isUrgent, lost.entries == 0 else { return false }
    let claimsDeletions = reading.goneAnswerCount != trial.round.before.goneAnswerCount
    return claimsDeletions && reading.atMilliseconds - answeredAt < Self.urgentPauseMilliseconds
  }

  /// The size of the next round; nil if there must be none yet. A round has at least one entry.
  func allowedShare(at reading: DiskRound.Reading, under pressure: Pressure) -> Double? {
    let now = reading.atMilliseconds
    let longestPause = Self.longestPause(at: reading, under: pressure)
    switch phase {
    case .waitingForAnswers: return nil
    case .ready(let share, let since, let pause):
      guard now - since >= min(pause, longestPause) else { return nil }
      return now - since > Self.memoryMilliseconds ? min(share, Self.firstShare) : share
    case .paused(let trial, let waste):
      let isOver = now - waste.atMilliseconds >= min(trial.pauseMilliseconds, longestPause)
      guard pressure == .usual else {
        guard trial.isUrgent else { return Self.firstShare }
        return isOver ? max(trial.doubledShare, Self.firstShare) : nil
      }
      let probe = max(Self.probeShare, trial.shareOfOneEntry)
      let isAffordable = budget(at: now) >= min(probe, Self.wasteSharePerHour)
      return isOver && isAffordable ? Self.probeShare : nil
    }
  }

  private static func longestPause(at reading: DiskRound.Reading, under pressure: Pressure) -> Int64 {
    guard case .urgent(let freePart) = pressure else { return .max }
    // Without `deleted`, the blobs may be lost, and then only further rounds can free the disk.
    return reading.deletedBytes == nil ? Int64(Double(urgentPauseMilliseconds) * freePart) : urgentPauseMilliseconds
  }

  /// `size` is what the shares refer to.
  mutating func begin(_ round: DiskRound, size: EntryAmount, under pressure: Pressure) {
    let isUrgent = pressure != .usual
    var pause = Self.pausesMilliseconds.lowerBound
    var isProbe = false
    if case .paused(let last, _) = phase {
      isProbe = !isUrgent
      if last.isUrgent == isUrgent { pause = min(4 * last.pauseMilliseconds, Self.pausesMilliseconds.upperBound) }
    }
    wastes = wastes(inHourBefore: round.before.atMilliseconds)
    phase = .waitingForAnswers(
      Trial(round: round, size: size, isUrgent: isUrgent, isProbe: isProbe, pauseMilliseconds: pause))
  }

  func isStalled(at now: Int64) -> Bool {
    let futileMilliseconds = now - (futileSinceMilliseconds ?? now)
    let rescuedMilliseconds = rescues.map { $0.lastMilliseconds - $0.firstMilliseconds } ?? 0
    return max(futileMilliseconds, rescuedMilliseconds) >= Self.stalledMilliseconds
  }

  private func wastes(inHourBefore now: Int64) -> [Waste] {
    var all = wastes
    if case .paused(_, let waste) = phase { all.append(waste) }
    return all.filter { now - $0.atMilliseconds < Self.hourMilliseconds }
  }

  /// What may still be wasted.
  private func budget(at now: Int64) -> Double {
    wastes(inHourBefore: now).reduce(Self.wasteSharePerHour) { $0 - $1.share }
  }
}
