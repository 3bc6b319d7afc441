import CacheToolsCore
import DeliveryCore
import Glibc
import HostSupport
import Primitives
import SidecarCore

/// Keeps the sidecar's entries like the folder: it passes on what the kernel reports, and runs the comparisons. It works on
/// the janitor's thread, between evictions, so the janitor can ask it about the latest uses.
package final class FolderKeeper {
  package struct Options: Sendable {
    package var cache: String
    package var eventSocketPath: String
    package var settings: FolderSettings
    /// Whether comparisons change entries. Otherwise they only count, for `doctor`.
    package var adopts = true
    /// The folder was emptied on purpose.
    package var isEmptied = false
    /// For the first comparison.
    var firstAge = FolderComparison.Age.byArrival

    package init(cache: String, eventSocketPath: String, settings: FolderSettings) {
      (self.cache, self.eventSocketPath, self.settings) = (cache, eventSocketPath, settings)
    }
  }

  /// What the sidecar has to know of the kernel's reports.
  package enum Hearing: Sendable {
    /// All folders are watched from now on, unless there is a fault.
    case listens(HearingFault?)
    case heard(count: Int, latest: Bytes)
    case lost
  }

  enum State {
    case resting(until: Int64)
    /// An urgent comparison runs at full speed, any other takes a tenth of the time.
    case comparing(FolderComparison, isUrgent: Bool)
  }

  private static let roundMilliseconds: Int64 = 200
  private static let sliceMilliseconds: Int64 = 20
  private static let urgentSliceMilliseconds: Int64 = 200
  private static let retryMilliseconds: Int64 = 1_000
  private static let refusalMilliseconds: Int64 = 30_000
  private static let censusMilliseconds: Int64 = 5_000
  private static let longestIntervalMilliseconds: Int64 = 6 * 3_600_000
  /// The rest between comparisons after a loss, as a multiple of the time that the last one took.
  private static let restShare: Int64 = 10
  private static let watchRetryMilliseconds: Int64 = 10_000
  /// A sweep may pause for an eighth of the TTL, within these bounds.
  private static let quietMilliseconds: ClosedRange<Int64> = 500...600_000

  let options: Options
  let ledger: FolderLedger
  let lastLook: LastLook
  let hear: (Hearing) -> Void
  private(set) var folder: KeptFolder
  var uses = RecentUses()
  var news: [FolderNews] = []
  /// The result of the last comparison.
  private(set) var result: FolderComparison.Result?
  private let report: (String) -> Void
  private var state = State.resting(until: .min)
  private var census: FolderCensus
  private var sentCensus: (census: FolderCensus, at: Int64)?
  /// Another comparison is wanted as soon as may be.
  private var isStale = true
  private var compared: (begunAt: Int64, endedAt: Int64) = (0, 0)
  private var notBefore = Int64.min
  private var roundAt = Int64.min / 2
  private var fault: HearingFault??
  private var hasLostRoot = false
  private var complaints: Set<String> = []

  package init(
    _ options: Options, report: @escaping (String) -> Void, hear: @escaping (Hearing) -> Void = { _ in }
  ) throws(JanitorError) {
    (self.options, self.report, self.hear) = (options, report, hear)
    ledger = FolderLedger(socketPath: options.eventSocketPath, cache: options.cache)
    lastLook = LastLook(options.settings)
    folder = try KeptFolder(options, lastLook: lastLook)
    census = FolderCensus(root: options.settings.root)
    (census.isDryRun, census.hasDirectories) = (options.settings.isDryRun, folder.rules.hasDirectories)
  }

  var ttlMilliseconds: Int64 { ledger.policy?.ttlMilliseconds ?? CachePolicy.defaultTTLMilliseconds }

  var quietMilliseconds: Int64 {
    min(max(ttlMilliseconds / 8, Self.quietMilliseconds.lowerBound), Self.quietMilliseconds.upperBound)
  }

  /// Whether `tend` should be called again at once.
  var hasUrgentWork: Bool {
    guard case .comparing(_, true) = state else { return false }
    return monotonicMilliseconds() >= notBefore && !hasLostRoot
  }

  /// Asks for a comparison, because reports may have been lost.
  func compareSoon() { isStale = true }

  /// Must be called several times a second.
  func tend(at now: Int64 = monotonicMilliseconds()) {
    let isRound = now - roundAt >= Self.roundMilliseconds
    guard isRound || hasUrgentWork else { return }
    if isRound {
      roundAt = now
      followRoot()
    }
    catchUp()
    guard now >= notBefore, !hasLostRoot else { return }
    do throws(FolderLedger.Failure) {
      if isRound { try sendCensus(at: now) }
      if isRound { collectChanges(at: now) }
      try sendNews()
      try compare(at: now)
    } catch .refused(let reason), .unknownCache(let reason) {
      if options.adopts { complain("folder and entries cannot be compared: \(reason)") }
      notBefore = now + Self.refusalMilliseconds
    } catch {
      // The janitor's own connection reports a sidecar that is away, and the sidecar a store that is.
      notBefore = now + Self.retryMilliseconds
    }
  }

  /// Reports the last uses, if the sidecar still answers.
  func finish() {
    catchUp()
    collectChanges(at: monotonicMilliseconds())
    do { try sendNews() } catch { report("the last uses were not reported: \(error)") }
  }

  /// Takes the kernel's events up to this moment.
  func catchUp() {
    guard let watch = folder.watch else { return }
    watch.filter.quietMilliseconds = quietMilliseconds
    watch.catchUp()
    if watch.hasOverflowed { hear(.lost) }
    if watch.hasOverflowed || watch.hasLostFolders { isStale = true }
    (watch.hasOverflowed, watch.hasLostFolders) = (false, false)
    if fault == .some(nil), folder.lacksWatches { tell(folder.fault) }
  }

  /// The keys among these that have live entries; nil if the sidecar does not say.
  func living(among keys: [Bytes]) -> [Bytes]? {
    monotonicMilliseconds() < notBefore ? nil : (try? ledger.ask(.living(keys)))?.entries.map(\.key)
  }

  private func sendNews() throws(FolderLedger.Failure) {
    var sent = 0
    defer { news.removeFirst(sent) }
    for part in news.parts(of: FolderRequest.maxKeys) {
      try ledger.ask(.report(Array(part)))
      sent += part.count
    }
  }

  private func followRoot() {
    guard !folder.directory.isCurrent else { return }
    do throws(JanitorError) {
      if options.adopts, let reason = FolderGuard.refusal(of: options.settings) {
        throw .unsuitable(census.root, reason)
      }
      folder = try KeptFolder(options, lastLook: lastLook)
      (state, isStale, hasLostRoot, compared) = (.resting(until: .min), true, false, (0, 0))
    } catch {
      hasLostRoot = true
      tell(.folder(reason: error.description, remedy: "create the folder again, or mount its disk"))
    }
  }

  private func tell(_ new: HearingFault?) {
    if fault != .some(new) { hear(.listens(new)) }
    fault = .some(new)
  }

  private func complain(_ line: String) { if complaints.insert(line).inserted { report(line) } }

  // MARK: Comparisons

  private func compare(at now: Int64) throws(FolderLedger.Failure) {
    lastLook.isReported = ledger.isReported || folder.watch != nil
    if case .resting(let until) = state {
      let rest = Self.restShare * (compared.endedAt - compared.begunAt)
      let lacksWatches = folder.lacksWatches && now >= compared.endedAt + max(rest, Self.watchRetryMilliseconds)
      guard now >= until || lacksWatches || isStale && now >= compared.endedAt + rest else { return }
      folder.beginWatch(quietMilliseconds: quietMilliseconds)
      let comparison = FolderComparison(
        folder, age: result == nil ? options.firstAge : .byArrival, expectedEntries: Int(result?.entries ?? 0))
      state = .comparing(comparison, isUrgent: options.adopts && isStale)
      (isStale, compared.begunAt) = (false, now)
    }
    guard case .comparing(let comparison, let isUrgent) = state else { return }
    let end = monotonicMilliseconds() + (isUrgent ? Self.urgentSliceMilliseconds : Self.sliceMilliseconds)
    repeat { try comparison.step(ledger, into: &news) } while !comparison.isDone && monotonicMilliseconds() < end
    // Keys that come in order are cheaper to store, and fill the pages of the store's index.
    news.sort { $0.key < $1.key }
    try sendNews()
    if comparison.isDone { conclude(comparison) }
  }

  private func conclude(_ comparison: FolderComparison) {
    let found = comparison.result
    compared.endedAt = monotonicMilliseconds()
    let longest = options.adopts ? Self.longestIntervalMilliseconds : FileTimes.dayMilliseconds
    let interval = options.settings.adoptEveryMilliseconds ?? min(ttlMilliseconds / 2, longest)
    (state, result) = (.resting(until: compared.endedAt + interval), found)
    (census.adopts, census.comparedAtMilliseconds) = (comparison.adopts, wallMilliseconds())
    (census.entries, census.bytes, census.known, census.absent) = (
      found.entries, found.bytes, found.known, found.absent
    )
    census.unreadable = Int64(found.unreadable)
    if let problem = found.firstProblem { complain("left out, and never deleted: \(problem)") }
    tell(folder.fault)
  }

  private func sendCensus(at now: Int64) throws(FolderLedger.Failure) {
    let heard = folder.watch?.filter.sweeps.last
    let seen = lastLook.sweeps.map(\.upperBound).max()
    census.sweptAtMilliseconds = [heard?.until, seen].compactMap(\.self).max()
    census.sweptFiles = census.sweptAtMilliseconds == heard?.until ? Int64(heard?.files ?? 0) : 0
    census.keptByTimes = max(uses.keptByTimes, result.map { RecentUses.most($0.touched, of: $0.known) } ?? 0)
    if let sentCensus, sentCensus.census == census, now - sentCensus.at < Self.censusMilliseconds { return }
    try ledger.ask(.census(census))
    sentCensus = (census, now)
  }
}
