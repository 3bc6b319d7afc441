import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Primitives
import SidecarCore
import Synchronization

/// Begins a scan when one is due, runs it in slices, and takes its result.
extension FolderMonitor {
  private static let sliceMilliseconds: Int64 = 100
  /// Between two scans of a folder whose uses the kernel does not report.
  private static let untrackedIntervalMilliseconds: Int64 = 6 * 3_600_000
  /// The pause before an early scan, as a multiple of the time that the last one took.
  private static let restShare: Int64 = 10
  /// The same after new links.
  private static let linkRestShare: Int64 = 100
  private static let watchRetryMilliseconds: Int64 = 10_000

  var nextScanAt: Int64 {
    guard let (endedAt, took) = lastScan, result != nil else { return 0 }
    let longest =
      program.folder.adopts && folder.tracker == nil ? Self.untrackedIntervalMilliseconds : FileTimes.dayMilliseconds
    let rest = Self.restShare * took
    return endedAt
      + min(
        program.folder.adoptEveryMilliseconds ?? min(ttlMilliseconds / 2, longest), isStale ? rest : .max,
        lacksWatches ? max(rest, Self.watchRetryMilliseconds) : .max, hasNewLinks ? Self.linkRestShare * took : .max,
        keptGrowth.pauseMilliseconds(afterScanOf: took) ?? .max)
  }

  /// Drops the scan that is under way, and wants another as soon as may be.
  func restartScan() {
    running = nil
    isStale = true
  }

  func beginTracking() {
    trackingError = nil
    do throws(SystemError) {
      if program.folder.kernel != .off { try folder.beginTracking(waking: host?.link.wakeup) }
    } catch {
      trackingError = error
    }
  }

  func scan(_ trash: TrashQueue, at now: Int64) throws(IndexClient.Failure) {
    folder.isReported = index.isReported
    if running == nil, now >= nextScanAt {
      beginTracking()
      let blockBytes = min(Int64(root.space?.f_frsize ?? 1), DiskUsage.maxBlockBytes)
      host?.link.usage.withLock { $0.blockBytes = max(1, blockBytes) }
      let hasAllEvents = !isStale && !lacksWatches && folder.tracker != nil && references.refusal == nil
      let pathsAreKeys = program.folder.adopts && layout == .plain
      let hasHeardAll = hasAllEvents && pathsAreKeys
      running = FolderScan(for: self, after: hasHeardAll ? result?.begin : nil, at: now)
      isStale = false
      hasNewLinks = false
      keptGrowth.beginScan()
      references.beginScan()
    }
    guard let scan = running else { return }
    if !scan.isDone {
      try advance(scan, forMilliseconds: scan.isUrgent ? Self.roundMilliseconds : Self.sliceMilliseconds, trash)
      // Keys that come in order are cheaper to store, and fill the pages of the store's index.
      space.reports.news.sort { $0.key < $1.key }
      try sendAllReports()
    }
    // Nothing expires before the end of the first scan, so no blob goes before its action is read.
    if scan.isDone, !references.hasBacklog { try endScan(scan, at: now) }
  }

  private func advance(_ scan: FolderScan, forMilliseconds time: Int64, _ trash: TrashQueue) throws(IndexClient.Failure)
  {
    defer {
      if trash.count > 0 { space.reports.news.removeAll { $0.kind == .absent && trash.name(of: $0.key) != nil } }
    }
    let end = monotonicMilliseconds() + time
    repeat { try scan.step() } while !scan.isDone && monotonicMilliseconds() < end
  }

  private func endScan(_ scan: FolderScan, at now: Int64) throws(IndexClient.Failure) {
    // The first scan has only collected the hard links. The next one can judge by them.
    let isPreliminary = lastScan == nil && hasNewLinks
    running = nil
    lastScan = (monotonicMilliseconds(), monotonicMilliseconds() - scan.startedAt)
    if scan.hasCaughtUp, !isPreliminary { host?.note(.caughtUp) }
    noteScan(awaitedCount: scan.awaitedCount, foundCount: scan.earlierCount)
    if isPreliminary {
      isStale = true
      return
    }
    result = scan.result
    age = .byArrival
    status.note(scan.result)
    host?.link.usage.withLock {
      $0.isMeasured = mayEvictForSpace
      $0.extraBytes = scan.result.usedBytes &- scan.result.bytes
      $0.keptBytes = scan.result.arrivedKeptBytes
    }
    host?.note(.scanned)
    tell(status.trackingFault(trackingError))
    try sendStatus(at: now)
  }
}
