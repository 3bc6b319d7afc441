import FolderCore
import Glibc
import SystemCalls
import ToolProfiles

/// Records the release whose rules a folder follows. The name of an empty file in the trash has it, so it outlasts the data
/// directory. The data directory has a copy, which outlasts an `rm -rf` of the folder, and which no client can replace.
package struct ReleaseMark {
  static let namePrefix = "rules-"
  private static let maxCopyBytes = 64

  private let root: String
  private let copyPath: String

  package init(root: String, cache: String, dataDirectory: String) {
    self.root = root
    copyPath = "\(dataDirectory)/\(Self.nameOfCopy(for: cache))"
  }

  package static func nameOfCopy(for cache: String) -> String { "profiles-\(cache)" }

  /// The wall time at which the copy was written; nil without one.
  package var copiedAtMilliseconds: Int64? { (try? stat(copyPath, in: AT_FDCWD))?.times.modified }

  /// Release 0.3 left only a trash, and 0.4 an empty copy. `hasEarlierData`: this start has not made the store.
  package func read(hasEarlierData: Bool) -> Release {
    if let copy = try? WholeFile.text(copyPath, maxBytes: Self.maxCopyBytes) {
      return Release.allCases.first { copy.hasPrefix($0.text) } ?? .v04
    }
    let start = "\(root)/\(FolderRules.trashName)/\(Self.namePrefix)"
    if let marked = Release.allCases.first(where: { access(start + $0.text, F_OK) == 0 }) { return marked }
    return hasEarlierData && RootGuard.hasBeenKept(root) ? .v03 : .current
  }

  /// Returns why that has failed, or nil. Earlier releases would take any copy for later rules than those of 0.3.
  package func keepCopy(of release: Release) -> String? {
    guard release > .v03, access(copyPath, F_OK) != 0 else { return nil }
    return WholeFile.replace(copyPath, with: release == .v04 ? [] : Array(release.text.utf8))
  }
}
