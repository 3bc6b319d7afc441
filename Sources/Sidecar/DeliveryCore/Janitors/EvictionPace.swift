import SidecarCore

/// How much may be evicted for one server's disk, and when. Amounts are shares of the caches on that disk.
///
/// Rounds begin small, and double while they help. After one that does not, only probes follow, with growing pauses and
/// within a budget: `futileShare`, and `futileSharePerHour` from then on. Together, these are less than a tenth.
struct EvictionPace: Sendable {
  private struct Trial {
    let round: DiskRound
    let size: EntryAmount
    /// What the budget pays if the whole round is futile.
    let stake: Double
    var share: Double { round.evicted.share(of: size) }
  }

  private enum Phase {
    case fresh
    case waitingForAnswers(Trial)
    /// The round has not helped so far. `futilePart` leaves out the evictions that are postponed.
    case doubted(Trial, sinceMilliseconds: Int64, futilePart: Double)
    case helped(nextShare: Double, fromMilliseconds: Int64)
  }

  private static let firstShare = 1.0 / 32
  private static let probeShare = 1.0 / 256
  private static let futileShare = 1.0 / 20
  private static let futileSharePerHour = 1.0 / 40
  /// A round that helps gives this part of its size back to the budget, if the caches have a bystander. Otherwise all.
  private static let refundShare = 1.0 / 16
  /// A bystander's uploads may match the size of a round by chance, but not of so many in a row.
  private static let convincingGuesses = 6
  private static let hourMilliseconds: Int64 = 3_600_000
  /// The pauses after rounds that have not helped. The last one repeats.
  private static let pausesMilliseconds: [Int64] = [2_000, 8_000, 30_000, 120_000, 600_000]
  /// How long a round says something about the disk.
  private static let memoryMilliseconds: Int64 = 60_000
  /// Some file systems show freed blocks only after 20 seconds.
  private static let slowestDiskMilliseconds: Int64 = 25_000
  private static let stalledMilliseconds: Int64 = 10_000

  private var phase = Phase.fresh
  /// The futile evictions that the budget has not made up for yet, without those of the current round.
  private var spentShare = 0.0
  /// The rounds in a row that have only seemed to help. The budget pays for them until they are convincing.
  private var guesses = (count: 0, share: 0.0)
  private var failureCount = 0
  /// The first of the rounds that have not helped since the last one that has.
  private var firstFutile: (trial: Trial, sinceMilliseconds: Int64)?
  private var lastRoundMilliseconds: Int64?
  /// The last round has removed entries whose blobs were lost. That costs nothing, and clears the way to the blobs that exist.
  private var isClearingLostBlobs = false

  /// Takes a reading from after the server's answers to the last round.
  mutating func judge(by reading: DiskRound.Reading) {
    switch phase {
    case .fresh, .helped: break
    case .waitingForAnswers(let trial): judge(trial, by: reading, since: reading.atMilliseconds, futilePart: 1)
    case .doubted(let trial, let since, let futilePart): judge(trial, by: reading, since: since, futilePart: futilePart)
    }
  }

  private mutating func judge(_ trial: Trial, by reading: DiskRound.Reading, since: Int64, futilePart: Double) {
    let now = reading.atMilliseconds
    let isLate = now - since > Self.memoryMilliseconds
    if isLate, reading.hasBystander, futilePart > 0 { return }
    let expectsLostBlobs = isClearingLostBlobs || trial.round.before.hasLostBlobs
    isClearingLostBlobs = expectsLostBlobs && trial.round.hasFoundNoBlobs(at: reading)
    let helpful = isClearingLostBlobs ? 1 : trial.round.helpfulPart(at: reading, isFirst: now == since)
    guard helpful >= 1 else {
      let futile = max(0, 1 - helpful - trial.round.postponedPart(at: reading))
      phase = .doubted(trial, sinceMilliseconds: since, futilePart: futile)
      guesses = (0, 0)
      if futile > 0, firstFutile == nil { firstFutile = (trial, now) }
      return
    }
    var provenShare = trial.share
    var settledAt = now
    if let first = firstFutile, case let delay = now - first.sinceMilliseconds, delay <= Self.slowestDiskMilliseconds,
      first.trial.round.helpfulPart(at: reading, isFirst: false) >= 1
    {
      // The disk is only slow. So the last probe is still to show, and must not be taken for the next round.
      provenShare = max(provenShare, first.trial.share)
      settledAt = max(now, since + delay)
    }
    spentShare = max(0, spentShare - provenShare * (reading.hasBystander ? Self.refundShare : 1))
    if reading.hasBystander { pay(forGuess: trial.share * trial.round.guessedPart(at: reading)) }
    failureCount = 0
    firstFutile = nil
    let next = isLate ? Self.probeShare : share(after: provenShare, of: trial, at: reading)
    phase = .helped(nextShare: next, fromMilliseconds: settledAt)
  }

  private mutating func pay(forGuess share: Double) {
    guard share > 0 else { return }
    spentShare += share
    guesses.count += 1
    guesses.share += share
    guard guesses.count >= Self.convincingGuesses else { return }
    spentShare = max(0, spentShare - guesses.share)
    guesses.share = 0
  }

  private func share(after provenShare: Double, of trial: Trial, at reading: DiskRound.Reading) -> Double {
    // A round is small if little was missing. That is no reason to slow down.
    let doubled = max(2 * provenShare, spentShare == 0 ? Self.firstShare : 0)
    guard reading.hasBystander else { return doubled }
    // The next entries in the order of use may all be the bystander's.
    let affordable = min(Self.firstShare, max(Self.probeShare, Self.futileShare - spentShare))
    return min(doubled, affordable + trial.round.uploads(until: reading).share(of: trial.size))
  }

  /// The size of the next round; nil if there must be none yet. A round has at least one entry.
  func allowedShare(at now: Int64) -> Double? {
    switch phase {
    case .fresh: return Self.firstShare
    case .waitingForAnswers: return nil
    case .helped(let next, let time):
      guard now >= time else { return nil }
      return now - time > Self.memoryMilliseconds ? min(next, Self.firstShare) : next
    case .doubted(let trial, let since, let futilePart):
      let pause = Self.pausesMilliseconds[min(failureCount, Self.pausesMilliseconds.count - 1)]
      let probe = max(Self.probeShare, EntryAmount(entries: 1).share(of: trial.size))
      let isInBudget = futilePart == 0 || spentShare(at: now) + probe <= Self.futileShare
      return now - since >= (isInBudget ? pause : Self.hourMilliseconds) ? Self.probeShare : nil
    }
  }

  /// `size` is what the shares refer to.
  mutating func begin(_ round: DiskRound, size: EntryAmount) {
    let now = round.before.atMilliseconds
    var stake = round.evicted.share(of: size)
    spentShare = min(spentShare(at: now), 2 * Self.futileShare)
    switch phase {
    case .doubted: failureCount += 1
    // Another program's write can hide a large round. Probes must follow soon, or the disk would fill.
    case .helped where !round.before.hasBystander: stake = min(stake, Self.firstShare)
    case .fresh, .helped, .waitingForAnswers: break
    }
    lastRoundMilliseconds = now
    phase = .waitingForAnswers(Trial(round: round, size: size, stake: stake))
  }

  func isStalled(at now: Int64) -> Bool {
    firstFutile.map { now - $0.sinceMilliseconds >= Self.stalledMilliseconds } ?? false
  }

  private func spentShare(at now: Int64) -> Double {
    var spent = spentShare
    if case .doubted(let trial, _, let futilePart) = phase { spent += trial.stake * futilePart }
    let hours = Double(now - (lastRoundMilliseconds ?? now)) / Double(Self.hourMilliseconds)
    return max(0, spent - hours * Self.futileSharePerHour)
  }
}
