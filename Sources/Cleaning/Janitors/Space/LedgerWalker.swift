import DeliveryCore
import Primitives
import SidecarCore
import SpaceRule

/// Fills the ledger of a folder whose files the kernel does not report. It walks the folder when the disk shows that
/// something may have arrived, and asks the sidecar about each file.
package final class LedgerWalker {
  package struct File {
    let key: Bytes
    let weight: SpaceLedger.Weight
    let writtenAt: Int64
    /// By all of its times.
    let usedAt: Int64

    package init(_ key: Bytes, _ weight: SpaceLedger.Weight, writtenAt: Int64, usedAt: Int64) {
      self.key = key
      self.weight = weight
      self.writtenAt = writtenAt
      self.usedAt = usedAt
    }
  }

  private let space: SpaceKeeper
  private let forEachFile: ((File) -> Void) -> Void
  private var pace = WalkPace()
  /// The files of the last walk that had no entry. Their reports may have been on their way.
  private var unknownCount = 0
  /// The youngest file of the last walk that had a live entry. It shows that the folder is the cache's.
  private(set) var registeredFile: File?

  package init(_ space: SpaceKeeper, forEachFile: @escaping ((File) -> Void) -> Void) {
    self.space = space
    self.forEachFile = forEachFile
  }

  /// Unless `adopts`, a file without an entry is not the cache's, and is never deleted. A long walk calls `meanwhile` often.
  package func walkIfDue(on disk: JanitorReport.Disk, under policy: CachePolicy, adopts: Bool, meanwhile: () -> Void) {
    guard let ownBytes = space.update({ $0.ledger.totalBytes }) else { return }
    pace.measured(freeBytes: disk.freeBytes)
    let headroomBytes = disk.isShort(under: policy) ? -1 : policy.size.map { $0.highBytes - ownBytes } ?? .max
    let begun = space.clock.monotonic()
    guard space.needsWalk || pace.isDue(headroomBytes: headroomBytes, at: begun) else { return }
    unknownCount = 0
    registeredFile = nil
    walk(adopts: adopts, meanwhile)
    pace.noteWalk(from: begun, until: space.clock.monotonic())
    // An import may register them at any time, and the disk would not show that.
    if unknownCount > 0 { pace.noteChange() }
  }

  private func walk(adopts: Bool, _ meanwhile: () -> Void) {
    space.update { $0.ledger.beginWalk() }
    var page: [File] = []
    forEachFile { file in
      page.append(file)
      guard page.count == JanitorRequest.maxKeys else { return }
      take(exchange(&page, with: []), adopts: adopts)
      meanwhile()
    }
    take(page, adopts: adopts)
    space.endWalk()
  }

  private func take(_ page: [File], adopts: Bool) {
    let standings = space.standings(of: page.map(\.key))
    let isFromStore = standings.source == .store
    for (file, standing) in zip(page, standings.entries) {
      let hasEntry =
        isFromStore ? standing.registeredAt > 0 : space.update { $0.ledger.lastUse(of: file.key) != nil } == true
      guard hasEntry || adopts else {
        unknownCount += 1
        continue
      }
      if isFromStore, hasEntry, file.writtenAt > registeredFile?.writtenAt ?? .min { registeredFile = file }
      // A backup may have set the other times, so they count only if the sidecar cannot tell.
      let use = isFromStore && hasEntry ? file.writtenAt : file.usedAt
      space.weigh(file.key, file.weight, firstUse: use, laterUse: use)
    }
    space.update { $0.take(standings) }
  }
}
