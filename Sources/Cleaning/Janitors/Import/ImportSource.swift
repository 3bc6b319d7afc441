import FolderCore
import FolderIO
import HostSupport
import Primitives

/// Turns the files of a folder into batches of registrations, in the order of their names.
package struct ImportSource: ImportFeed {
  package private(set) var skipped = SkippedFiles()
  private let root: FolderRoot
  private let walk: FolderWalk
  private let layout: JanitorLayout
  private let retention: Retention
  private let report: (String) -> Void

  /// `report` gets a line for each folder and file that cannot be read.
  package init(_ root: FolderRoot, _ rules: FolderRules, after: FolderPath = [], report: @escaping (String) -> Void)
    throws(JanitorError)
  {
    (self.root, self.report, walk, layout) = (
      root, report, FolderWalk(root, rules), try JanitorLayout(rules.settings.layout)
    )
    retention = root.retention(by: rules.settings)
    walk.traces = ReadTraces(root, rules.settings, oldBefore: retention.nowMilliseconds)
    walk.sortedAfter = after
  }

  package var matchedPatterns: Set<String> { walk.matchedPatterns }

  package mutating func next(maxFiles: Int, now: Int64) -> ImportBatch? {
    var batch = ImportBatch()
    while batch.files < maxFiles, var entry = walk.next() {
      // A plain janitor deletes single files, which would break a unit.
      if entry.membership == nil { batch.position = entry.path.names } else { entry.protection = .programFile }
      do throws(SystemError) {
        let isFile = !entry.isDirectory && [nil, .programFile, .excluded].contains(entry.protection)
        let key = isFile ? try layout.key(at: entry.path, in: root) : nil
        if isFile, key == nil { entry.protection = nil }
        if entry.protection == nil, let key {
          batch.add(key, sizeBytes: entry.sizeBytes, idleMilliseconds: retention.idleMilliseconds(of: entry, at: now))
          continue
        }
      } catch { entry.protection = error.isAbsence ? .notAnEntry : .unreadable(error.description) }
      if case .unreadable(let why) = entry.protection { report("\(root.shown(entry.path)): \(why)") }
      skipped.add(entry.path, entry.protection)
    }
    return batch.position.isEmpty ? nil : batch
  }
}
