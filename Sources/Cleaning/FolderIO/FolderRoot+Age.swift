import CFolders
import FolderCore
import SystemCalls

extension FolderRoot {
  /// Whether all its files were written since the folder was made, or else since the boot. Then nobody has brought old data along.
  package var hasOnlyNewFiles: Bool {
    let bootTime = wallMilliseconds() - monotonicMilliseconds()
    let begin = max(bootTime, leasehold_birth(path)) - EntryFacts.toleranceMilliseconds
    var hasOldFile = false
    let walk = measuringWalk([])
    walk.visit = { _, status in hasOldFile = hasOldFile || status.isFile && status.times.modified < begin }
    while !walk.isAtEnd, !hasOldFile { _ = walk.step() }
    return !hasOldFile
  }
}
