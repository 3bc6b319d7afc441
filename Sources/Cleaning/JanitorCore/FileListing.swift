import DeliveryCore
import Primitives
import SidecarCore

/// Fills the ledger of a folder whose files the kernel does not report. When the disk shows that something may have arrived,
/// it has the folder listed, one page in each round, and asks the store about the files of each page.
struct FileListing: Sendable {
  private struct Page {
    let files: [ListedFile]
    let isLast: Bool
    let listedAt: MonotonicTime
  }

  /// An answer that takes longer has waited, and has cost the store no more work.
  private static let answerWorkMilliseconds: Int64 = 200

  private var pace = WalkPace()
  /// When the last page was asked for; nil between two listings.
  private var pageBegunAt: MonotonicTime?
  private var workMilliseconds: Int64 = 0
  /// It waits for the store's answer.
  private var page: Page?
  private var goneFromPage: Set<Bytes> = []
  /// Their reports may have been on their way.
  private var hasFilesWithoutEntry = false
  private(set) var youngestRegistered: ListedFile?

  var isUnderWay: Bool { pageBegunAt != nil }

  /// Nil unless the next page is due.
  mutating func nextAction(_ store: inout OwnSpace, on disk: JanitorReport.Disk, isNeeded: Bool, at now: MonotonicTime)
    -> PlaceAction?
  {
    pace.measured(freeBytes: disk.freeBytes)
    guard page == nil else { return nil }
    if isUnderWay {
      pageBegunAt = now
      return .list(isFirst: false)
    }
    let policy = store.rules.policy
    let belowLimitBytes = policy.size.map { $0.highBytes - store.ledger.totalBytes } ?? .max
    let headroomBytes = disk.isShort(under: policy) ? -1 : belowLimitBytes
    guard isNeeded || pace.isDue(headroomBytes: headroomBytes, at: now.milliseconds) else { return nil }
    pageBegunAt = now
    workMilliseconds = 0
    pace.noteBegin()
    hasFilesWithoutEntry = false
    youngestRegistered = nil
    store.ledger.beginWalk()
    return .list(isFirst: true)
  }

  mutating func note(_ files: [ListedFile], isLast: Bool, at now: MonotonicTime) {
    page = Page(files: files, isLast: isLast, listedAt: now)
  }

  mutating func noteGone(_ key: Bytes) { if page != nil { goneFromPage.insert(key) } }

  /// Unless `adopts`, a file without an entry is not the cache's, and is never deleted. Returns whether the listing has ended.
  mutating func take(_ standings: Standings, into store: inout OwnSpace, adopts: Bool, at now: MonotonicTime) -> Bool {
    guard let page = page.take(), let pageBegunAt else { return false }
    workMilliseconds += page.listedAt.milliseconds - pageBegunAt.milliseconds
    workMilliseconds += min(now.milliseconds - page.listedAt.milliseconds, Self.answerWorkMilliseconds)
    let gone = exchange(&goneFromPage, with: [])
    for (file, standing) in zip(page.files, standings.entries) where !gone.contains(file.key) {
      let isRegistered = standings.source == .store && standing.registeredAt > 0
      let wasKnown = standings.source != .store && store.ledger.lastUse(of: file.key) != nil
      guard isRegistered || wasKnown || adopts else {
        hasFilesWithoutEntry = true
        continue
      }
      let isYounger = file.writtenAt.milliseconds > youngestRegistered?.writtenAt.milliseconds ?? .min
      if isRegistered, isYounger { youngestRegistered = file }
      // A backup may have set the other times, so they count only if the sidecar cannot tell.
      let use = (isRegistered ? file.writtenAt : file.usedAt).milliseconds
      let firstUse = standing.isUnusedSinceAdoption ? file.usedAt.milliseconds : use
      store.weigh(file.key, file.weight, firstUse: firstUse, laterUse: use)
    }
    store.take(standings, endsPins: !store.ranksReferences)
    guard page.isLast else { return false }
    self.pageBegunAt = nil
    pace.noteWalk(ofMilliseconds: workMilliseconds, at: now.milliseconds)
    // An import may register them at any time, and the disk would not show that.
    if hasFilesWithoutEntry { pace.noteChange() }
    return true
  }
}
