/// The size limit that a short disk gives to its caches.
///
/// *What fits* is the size of the entries, plus the free space, minus the minimum and its margin. An upload leaves it
/// unchanged, and so does a deletion that frees its size. It falls only when another program writes, or when a deletion frees
/// nothing.
///
/// 1. When the disk becomes short, the limit begins at the present size. From then on, each upload pushes out as much. The
///    limit rises whenever more fits. This does the daily work, and depends on no judgement.
/// 2. While the disk stays short, the limit falls in steps, each after the server's answers to the one before. A server gives no
///    proof that the blobs lie on its disk, so the first step is small, and further ones double.
/// 3. After a step that has helped, the next follows at once. Otherwise it waits, because space may be freed late.
/// 4. A server without company passes lost blobs quickly. Other steps that do not help have a budget for each hour, except
///    below the hard mark of such a server.
/// 5. Recent entries go only below the hard mark, and not for a step while something holds the blocks, such as a snapshot.
///
/// Amounts are bytes. For inodes, and for entries without sizes, they are entries.
struct DiskLimit: Sendable {
  /// The caches on the disk.
  struct Size: Sendable {
    /// Without all that listings and imports have added, so that the limit moves with these.
    var counted: Double
    var whole: Double
    var meanEntry: Double
  }

  /// One report of the server.
  struct Reading: Sendable {
    var atMilliseconds: Int64
    var size: Size
    var free: Double
    var used: Double
    /// Evictions that the server has put off, and those that it has not answered yet. Both are space to come.
    var postponed: Double
    var unanswered: Double
    var minimum: Double
    var hardMark: Double
    /// The minimum with its margin.
    var target: Double
    /// The server has answered all evictions up to this sequence number.
    var workedThrough: UInt64
    /// These only grow: the server's `deleted`, and the evictions that it has answered, in bytes and as an amount.
    var deletedBytes: Double?
    var dueBytes: Double
    var due: Double
    /// Whether another subscriber may own the evicted blobs.
    var hasCompany: Bool

    var fits: Double { size.counted + free + postponed + unanswered - target }
    /// The entries are more than the disk holds, so not all of their blobs can be there.
    fileprivate var showsLostBlobs: Bool { size.whole > used + size.meanEntry }
    /// Postponed evictions are space to come, so they need no further ones.
    fileprivate var staysBelowHardMark: Bool { free + postponed < hardMark }
  }

  /// What has to be evicted now.
  struct Demand: Sendable {
    /// What uploads have brought beyond the limit.
    var excess: Double
    var step = Step()
    /// The part of both for which recent entries go too.
    var recent = 0.0
    /// What the disk lacks of its target.
    var lack: Double
    fileprivate var size: Size

    var amount: Double { excess + step.amount }
  }

  struct Step: Sendable {
    fileprivate var amount = 0.0
    /// What the step before it has done; nil for the first.
    fileprivate var after: Verdict?
    fileprivate var isInBudget = false
  }

  fileprivate enum Verdict: Sendable {
    case helped
    /// The only server has not deleted all of the blobs, and has deleted nothing since its answers.
    case lost
    /// The server has deleted the blobs, and the free space has not moved.
    case held
    case futile
  }

  /// The evictions of a step, and the reading on which they rest.
  private struct Round {
    let amount: Double
    let before: Reading
    let through: UInt64
  }

  /// The last step. Each report after the server's answers judges it anew, until it has helped.
  private struct Trial {
    let round: Round
    /// `answered` is the first report after the server's answers.
    var outcome: (verdict: Verdict, answered: Reading)?
  }

  private static let firstShare = 1.0 / 32
  private static let largestShare = 1.0 / 8
  private static let wasteSharePerHour = 0.1
  /// A part of an amount that may be lost in the noise of a measurement.
  private static let noiseShare = 1.0 / 8
  /// Recent entries go until this much more than the hard mark is free.
  private static let hardMarginShare = 1.0 / 8
  /// The wait after a step that has not helped. Below the hard mark it shrinks with the free space, to one of the next three.
  private static let patienceMilliseconds = 15_000.0
  /// Long enough for a store that frees space ten seconds late. The shipped server lets an upload wait for twenty.
  private static let shortPatienceMilliseconds = 12_000.0
  private static let blindPatienceMilliseconds = 1_500.0
  /// The next report of a server that reports every second.
  private static let lostPatienceMilliseconds = 500.0
  /// Longer than one wait, because the noise of a measurement can make a single step look futile.
  private static let stalledMilliseconds: Int64 = 20_000
  private static let hourMilliseconds: Int64 = 3_600_000

  private(set) var reading: Reading?
  private var limit: Double?
  private var trial: Trial?
  /// Each report allows one try of a step.
  private var hasTriedStep = false
  private var isPassingLostBlobs = false
  private var futileSinceMilliseconds: Int64?
  private var wastes: [(share: Double, atMilliseconds: Int64)] = []

  /// Whether the disk stays short because evictions free nothing.
  var isStalled: Bool {
    guard let now = reading?.atMilliseconds else { return false }
    return now - (futileSinceMilliseconds ?? now) >= Self.stalledMilliseconds
  }

  /// Ends the limit, because the reports have ended. The last step still counts, or a rare report would renew the budget.
  mutating func end() {
    reading = nil
    limit = nil
    isPassingLostBlobs = false
  }

  /// Forgets all amounts, because the caches are counted in another way now. The budget of this hour stays as it is.
  mutating func restart() {
    let spent = wastes
    self = DiskLimit()
    wastes = spent
  }

  // MARK: Reports

  mutating func take(_ new: Reading) {
    reading = new
    hasTriedStep = false
    wastes.removeAll { new.atMilliseconds - $0.atMilliseconds >= Self.hourMilliseconds }
    // The server may have carried out some of the unanswered evictions, which then show in its free space too.
    limit = limit.map { max($0, new.fits - new.unanswered) }
    guard new.free < new.minimum else {
      trial = nil
      isPassingLostBlobs = false
      futileSinceMilliseconds = nil
      return
    }
    limit = limit ?? new.size.counted
    judgeStep(by: new)
  }

  private mutating func judgeStep(by new: Reading) {
    guard let round = trial?.round, new.workedThrough >= round.through, trial?.outcome?.verdict != .helped else {
      return
    }
    let answered = trial?.outcome?.answered ?? new
    let verdict = Self.verdict(on: round, answered: answered, by: new, wasHeld: trial?.outcome?.verdict == .held)
    trial?.outcome = (verdict, answered)
    if verdict != .lost { isPassingLostBlobs = false }
    let isProgress = verdict == .helped || isPassingLostBlobs
    futileSinceMilliseconds = isProgress ? nil : futileSinceMilliseconds ?? new.atMilliseconds
  }

  private static func verdict(on step: Round, answered: Reading, by new: Reading, wasHeld: Bool) -> Verdict {
    let unfreed = step.before.fits - new.fits
    // It includes what uploads have pushed out since.
    let due = new.due - step.before.due
    if unfreed < step.amount / 2 { return .helped }
    // Uploads to another server's disk push out as much, and would pass for space that was freed here. So with company they count
    // only for a step that is lost in their noise.
    let isTiny = step.amount < new.size.whole * firstShare * noiseShare
    let shareOfUploads = new.hasCompany ? (isTiny ? noiseShare : 0) : 1 / 2
    if unfreed < due * shareOfUploads { return .helped }
    // The count begins anew when the server restarts. A callback has none before its first call.
    let earlier: Double = step.before.deletedBytes ?? 0
    guard let later = new.deletedBytes, later >= earlier else { return .futile }
    let deletedBytes = later - earlier
    let dueBytes = new.dueBytes - step.before.dueBytes
    // While the next step waits, another program may write a little.
    let hasFreedNothing = unfreed > due * (1 - noiseShare) && unfreed < due * (wasHeld ? 2 : 1 + noiseShare)
    // A server may subtract the uploads that wait, and then reports 0 until they fit.
    let hasRoom = new.free > 0
    // Replicas with one store each count a part.
    let hasDeletedMany = deletedBytes > dueBytes * 2 * noiseShare
    if hasFreedNothing, hasRoom, hasDeletedMany { return .held }
    if deletedBytes > dueBytes * (1 - noiseShare) { return .helped }
    return later == answered.deletedBytes && !new.hasCompany ? .lost : .futile
  }

  // MARK: Evictions

  /// Nil while the disk has no limit.
  func demand(of size: Size) -> Demand? {
    guard let reading, let limit else { return nil }
    let lack = size.counted - reading.fits
    var demand = Demand(excess: max(0, min(size.counted - limit, lack)), lack: lack, size: size)
    let rest = lack - demand.excess
    if let step = nextStep(lacking: rest, of: size, reading) { demand.step = step }
    let expectedFree = reading.target - lack
    guard expectedFree < reading.hardMark else { return demand }
    let forHardMark = reading.hardMark * (1 + Self.hardMarginShare) - expectedFree
    switch demand.step.after {
    case nil, .helped: demand.recent = min(forHardMark, demand.amount)
    case .held: demand.recent = min(forHardMark, demand.excess)
    case .lost, .futile: demand.recent = min(forHardMark, demand.excess) + demand.step.amount
    }
    return demand
  }

  private func nextStep(lacking lack: Double, of size: Size, _ reading: Reading) -> Step? {
    let isShort = reading.free + reading.postponed + reading.unanswered < reading.minimum
    guard isShort, lack > 0, size.whole > 0, !hasTriedStep else { return nil }
    let first = min(lack, size.whole * Self.firstShare)
    guard let trial else { return Step(amount: first) }
    // Entries that have come since the steps emptied the caches may be those of a server that has returned.
    guard reading.size.whole > 0 else { return nil }
    guard let (verdict, answered) = trial.outcome,
      Double(reading.atMilliseconds - answered.atMilliseconds) >= pauseMilliseconds(after: verdict, reading)
    else { return nil }
    let doubled = min(max(2 * trial.round.amount, first), size.whole * Self.largestShare)
    if verdict == .helped { return Step(amount: min(doubled, lack), after: verdict) }
    // A failed upload is worse than a rebuild.
    let isUrgent = reading.staysBelowHardMark && !reading.hasCompany
    if verdict == .lost || isUrgent { return Step(amount: doubled, after: verdict) }
    let amount = min(doubled, size.whole * Self.firstShare)
    return isAffordable(amount, of: size) ? Step(amount: amount, after: verdict, isInBudget: true) : nil
  }

  private func pauseMilliseconds(after verdict: Verdict, _ reading: Reading) -> Double {
    if verdict == .helped || isPassingLostBlobs { return 0 }
    // Without `deleted`, the blobs may be lost, and then only further steps can free the disk.
    let mayHaveLostBlobs = reading.deletedBytes == nil && !reading.hasCompany
    let blind = reading.showsLostBlobs ? Self.lostPatienceMilliseconds : Self.blindPatienceMilliseconds
    let least = mayHaveLostBlobs ? blind : Self.shortPatienceMilliseconds
    let freeShare = min(1, (reading.free + reading.postponed) / reading.hardMark)
    return least + (Self.patienceMilliseconds - least) * freeShare
  }

  /// The first step was not charged, and each step may take an entry more than it asks for. One step an hour is always allowed,
  /// or a small cache could never try again.
  private func isAffordable(_ amount: Double, of size: Size) -> Bool {
    let reserve = Self.firstShare + 2 * size.meanEntry / size.whole
    let spent = wastes.reduce(reserve) { $0 + $1.share }
    return wastes.isEmpty || spent + amount / size.whole <= Self.wasteSharePerHour
  }

  /// Takes what has been evicted for a demand. The limit falls only by what has gone, so recent entries that have stayed are not
  /// owed later.
  mutating func note(evicted: Double, for demand: Demand, through: UInt64) {
    guard let reading else { return }
    guard demand.step.amount > 0 else { return }
    hasTriedStep = true
    let amount = evicted - demand.excess
    guard amount > 0 else { return }
    limit = demand.size.counted - evicted
    trial = Trial(round: Round(amount: amount, before: reading, through: through))
    isPassingLostBlobs = demand.step.after == .lost
    if isPassingLostBlobs { futileSinceMilliseconds = nil }
    if demand.step.isInBudget { wastes.append((amount / demand.size.whole, reading.atMilliseconds)) }
  }
}
