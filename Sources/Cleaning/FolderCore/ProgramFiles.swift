import ToolProfiles

/// Finds the files that cache programs keep among their blobs: the `ownFiles` of all profiles, and those of the system.
package struct ProgramFiles: Sendable {
  /// A name that may begin or end with `*`.
  private struct Pattern {
    let text: [UInt8]
    let mayHaveBefore: Bool
    let mayHaveAfter: Bool

    init(_ pattern: String) {
      text = pattern.utf8.filter { $0 != UInt8(ascii: "*") }
      mayHaveBefore = pattern.hasPrefix("*")
      mayHaveAfter = pattern.hasSuffix("*")
    }

    func matches(_ name: UnsafeBufferPointer<UInt8>) -> Bool {
      let spare = name.count - text.count
      guard spare >= 0 else { return false }
      let firstStart = mayHaveAfter ? 0 : spare
      let lastStart = mayHaveBefore ? spare : 0
      return stride(from: firstStart, through: lastStart, by: 1).contains { start in
        text.indices.allSatisfy { text[$0] == name[start + $0] }
      }
    }
  }

  /// NFS renames a deleted file that is still open.
  private static let systemFiles = OwnFiles(rootFolders: ["lost+found"], essentialNames: ["CACHEDIR.TAG", ".nfs*"])
  private static let dot = UInt8(ascii: ".")

  /// The folders that count in the root, each with a slash at its end.
  package let folders: [String]
  private let ofProfiles: [OwnFiles]
  private let folderPaths: [FolderPath]
  /// Most blobs have no dot in their names, so they are compared only with the few patterns that have none.
  private let patternsWithoutDot: [Pattern]
  private let patterns: [Pattern]
  private let essentialNames: [Pattern]
  private let essentialPaths: [PathPattern]

  init(_ ofProfiles: [OwnFiles]) {
    self.ofProfiles = ofProfiles
    let all = ofProfiles + [Self.systemFiles]
    folders = Set(all.flatMap(\.rootFolders)).sorted().map { $0 + "/" }
    folderPaths = folders.map { FolderPath($0.utf8) }
    patterns = Set(all.flatMap { $0.names + $0.essentialNames }).map(Pattern.init)
    patternsWithoutDot = patterns.filter { !$0.text.contains(Self.dot) }
    essentialNames = all.flatMap(\.essentialNames).map(Pattern.init)
    essentialPaths = all.flatMap(\.essentialPaths)
  }

  /// Shares no memory with this one, for another thread.
  func copy() -> ProgramFiles { ProgramFiles(ofProfiles) }

  package static var all: ProgramFiles { ProfileCatalog.all.programFiles }

  /// A walk asks this for every file, so it allocates nothing.
  package func contains(_ path: FolderPath) -> Bool {
    if folderPaths.contains(where: { path.first == $0.first && path.starts(with: $0) }) { return true }
    return path.withLastName(contains(name:))
  }

  func contains(name: UnsafeBufferPointer<UInt8>) -> Bool {
    let candidates = name.lastIndex(ofByte: Self.dot) == nil ? patternsWithoutDot : patterns
    return candidates.contains { $0.matches(name) }
  }

  /// Whether the file stays even if it was reported or included.
  func isEssential(_ path: FolderPath) -> Bool {
    let hasEssentialName = path.withLastName { name in essentialNames.contains { $0.matches(name) } }
    return hasEssentialName || essentialPaths.contains { $0.matches(path[...]) }
  }
}
