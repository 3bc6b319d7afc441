/// What the user can say to have something deleted that stays for lack of evidence.
package struct Remedy: Hashable, Sendable {
  package enum Word: Sendable {
    /// Naming the folder is enough.
    case name
    case unitFile
    /// The same for folders with a manifest, which a profile keeps.
    case unitFileWithoutTools
  }

  /// Puts a remedy into the words of the user's command or config file.
  package typealias Step = @Sendable (Remedy) -> String

  /// Completes a sentence that offers a remedy.
  package static let risk = "Nothing is known to make these files again, so data or a program may be lost"

  /// The folder to name; empty for the root.
  package let folder: FolderPath
  package let word: Word

  package init(_ word: Word, for folder: FolderPath = []) {
    self.folder = folder
    self.word = word
  }

  /// Nil if the user need not give one.
  package var unit: String? {
    switch word {
    case .name: nil
    case .unitFile, .unitFileWithoutTools: FolderSettings.Unit.file.text
    }
  }

  package var flags: [String] {
    (unit.map { ["--unit", $0] } ?? []) + (word == .unitFileWithoutTools ? ["--set", "tools=off"] : [])
  }
}

/// Chooses the remedies for what stays in one folder. It offers none for trifles, beside credentials, or for projects.
package struct Remedies: Sendable {
  /// Less than `ReportText.trifleBytes` still matters if it is this much, and this part of a small folder.
  private static let minBytes: Int64 = 64 << 10
  private static let minShare: Int64 = 20

  /// One for the root, or one for each folder that has to be named, the largest first.
  package private(set) var all: [Remedy] = []

  package init(for report: CleaningReport) {
    let groups = report.kept.doubted
    let folderBytes = report.all.bytes + groups.reduce(0) { $0 + $1.bytes }
    func matters(_ bytes: Int64) -> Bool {
      bytes >= ReportText.trifleBytes || bytes >= Self.minBytes && Self.minShare * bytes >= folderBytes
    }
    let forRoot = Self.remedyForRoot(groups, hasToolCaches: report.caches.contains { $0.tool != nil }, matters)
    let apart = groups.filter { forRoot == nil || !Self.followsRoot($0) }
    all = [forRoot].compactMap(\.self) + apart.filter { matters($0.bytes) }.compactMap(Self.remedy(naming:))
  }

  /// The remedy that lets this path go.
  package func remedy(for path: FolderPath, _ doubt: Doubt) -> Remedy? {
    let own = all.first { !$0.folder.isEmpty && path.isAtOrBelow($0.folder) }
    let followsRoot = !doubt.isInCacheHome || doubt.kind == .cacheHome
    return own ?? (followsRoot ? all.first(where: \.folder.isEmpty) : nil)
  }

  /// Whether the user's word about the root reaches the group.
  private static func followsRoot(_ group: KeptGroups.Group) -> Bool {
    group.reason.doubt.map { !$0.isInCacheHome || $0.kind == .cacheHome } ?? false
  }

  private static func remedyForRoot(_ all: [KeptGroups.Group], hasToolCaches: Bool, _ matters: (Int64) -> Bool)
    -> Remedy?
  {
    let groups = all.filter(followsRoot)
    let doubts = groups.compactMap(\.reason.doubt)
    let isForRoot = doubts.contains { !$0.lacksOnlyWord }
    guard isForRoot, matters(groups.reduce(0) { $0 + $1.bytes }) else { return nil }
    guard !doubts.contains(where: \.hasCredentials), !groups.contains(where: isProject) else { return nil }
    guard doubts.contains(where: { $0.kind == .knownProject }) else { return Remedy(.unitFile) }
    return hasToolCaches ? nil : Remedy(.unitFileWithoutTools)
  }

  /// The numbered folder of a job may have sources among its artifacts. Any other folder with sources is a project.
  private static func isProject(_ group: KeptGroups.Group) -> Bool {
    group.reason.doubt?.isAboutSources == true && !group.place.names.contains(where: FolderSample.isOneOfMany)
  }

  private static func remedy(naming group: KeptGroups.Group) -> Remedy? {
    guard let doubt = group.reason.doubt, group.isWholeFolder, !group.place.isEmpty else { return nil }
    guard !doubt.hasCredentials, !doubt.isAboutSources, doubt.kind != .cacheHome else { return nil }
    if doubt.lacksOnlyWord { return Remedy(.name, for: group.place) }
    return doubt.isInCacheHome ? Remedy(.unitFile, for: group.place) : nil
  }
}
