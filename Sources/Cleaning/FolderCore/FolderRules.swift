/// Says what in a cache's folder is an entry, and what is protected. The patterns of `exclude` and `include` are these:
///
/// | pattern | matches |
/// |---|---|
/// | `*.lock` | files with this name in any folder, and everything in folders with this name |
/// | `tmp/`, `/tmp/` | everything in a folder with this name: in any place, or only in the root |
/// | `ab/*.txt` | this path from the root on; `*` does not match a slash |
package struct FolderRules: Sendable {
  package enum Role: Hashable, Sendable {
    /// Its files are entries, or directories below it may be.
    case open
    /// It is an entry, or lies in one whose path has this many bytes.
    case inEntry(pathBytes: Int)
    case leftOut(Protection)

    package var protection: Protection? { if case .leftOut(let protection) = self { protection } else { nil } }
  }

  /// Matches a shell pattern, which is the C library's job.
  package typealias Glob = @Sendable (_ pattern: String, _ text: String) -> Bool

  package static let trashName = ".leasehold-trash"
  package static let cacheTag = "CACHEDIR.TAG"
  /// The first bytes of a valid tag, by the Cache Directory Tagging Specification.
  package static let cacheTagSignature = "Signature: 8a477f597d28d172789f06886806bc55"
  /// What a version control system puts into a checkout.
  package static let checkoutMarks = [
    ".git", ".hg", ".svn", ".jj", ".bzr", ".sl", ".pijul", "_darcs", ".fslckout", "_FOSSIL_", ".p4config", "CVS/Root",
  ]

  package let settings: FolderSettings
  /// The names that change the role of the folder that gets one.
  package let decisiveNames: Set<ArraySlice<UInt8>>
  /// Whether `include` also takes files that are excluded, as it does for `leasehold import`.
  package var includeWins = false
  private let glob: Glob

  package init(_ settings: FolderSettings, glob: @escaping Glob) {
    (self.settings, self.glob) = (settings, glob)
    let names = if case .marker(let name) = settings.unit { [name] } else { Self.checkoutMarks }
    decisiveNames = Set(names.map { ArraySlice($0.utf8) })
  }

  package var hasDirectories: Bool { settings.unit != .file }

  /// Whether a folder is a checkout or a bare repository. `has` says whether it holds something of a name.
  package static func isCheckout(_ has: (String) -> Bool) -> Bool {
    checkoutMarks.contains(where: has) || ["HEAD", "objects", "refs"].allSatisfy(has)
  }

  /// `has` says whether the folder holds something of a name. A cache tag counts only if it is valid.
  package func role(ofFolder path: FolderPath, in parent: Role, has: (String) -> Bool) -> Role {
    guard parent == .open else { return parent }
    if path.elementsEqual("lost+found".utf8) || path.elementsEqual(Self.trashName.utf8) { return .leftOut(.notAnEntry) }
    if isExcluded(path, isFolder: true) { return .leftOut(.excluded) }
    // Without adoption, a program has reported each file that goes.
    guard settings.adopts || hasDirectories else { return .open }
    if Self.checkoutMarks.contains(FolderPath(path.lastName).pathText) { return .leftOut(.notAnEntry) }
    switch settings.unit {
    case .marker(let name): return !path.isEmpty && has(name) ? .inEntry(pathBytes: path.count) : .open
    case .depth(path.names.count): return .inEntry(pathBytes: path.count)
    case .depth, .file: return Self.isCheckout(has) ? .leftOut(.checkout) : .open
    }
  }

  /// Why a file in an open folder is not an entry; nil if it is one.
  package func protection(ofFile path: FolderPath) -> Protection? {
    guard !hasDirectories else {
      let isTag = settings.unit == .marker(Self.cacheTag) && path.lastName.elementsEqual(Self.cacheTag.utf8)
      return isTag && path.contains(slash) ? .invalidTag : .notAnEntry
    }
    if isExcluded(path, isFolder: false) { return .excluded }
    guard ProgramFiles.contains(path) else { return nil }
    let stays =
      ProgramFiles.isEssential(path) && !includeWins
      || settings.adopts && !matches(settings.included, path, isFolder: false)
    return stays ? .programFile : nil
  }

  /// Why this file or folder in a directory entry keeps the whole directory; nil if it does not.
  package func protection(ofPart path: FolderPath, isFolder: Bool, has: (String) -> Bool) -> Protection? {
    if isExcluded(path, isFolder: isFolder) { return .excluded }
    return isFolder && !settings.deletesCheckouts && Self.isCheckout(has) ? .holdsCheckout : nil
  }

  private func isExcluded(_ path: FolderPath, isFolder: Bool) -> Bool {
    guard matches(settings.excluded, path, isFolder: isFolder) else { return false }
    return includeWins ? !isFolder && !matches(settings.included, path, isFolder: false) : true
  }

  private func matches(_ patterns: [String], _ path: FolderPath, isFolder: Bool) -> Bool {
    guard !patterns.isEmpty else { return false }
    let names = path.names.map(\.pathText)
    return patterns.contains { pattern in
      let parts = pattern.split(separator: "/").map(String.init)
      let names = names.dropLast(pattern.hasSuffix("/") && !isFolder ? 1 : 0)
      // A name such as `a[1]` also stands for itself.
      func fits(_ part: String, _ name: String) -> Bool { part == name || glob(part, name) }
      guard pattern.dropLast().contains("/") else { return parts.count == 1 && names.contains { fits(parts[0], $0) } }
      return parts.count <= names.count && zip(parts, names).allSatisfy(fits)
    }
  }
}
