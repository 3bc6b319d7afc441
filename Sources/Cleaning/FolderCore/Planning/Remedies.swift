/// Chooses the remedies for what stays in one folder. It offers none for trifles, beside credentials, or for projects.
/// Packages and programs go whole or not at all.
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
    let forRoot = Self.remedyForRoot(of: report, matters)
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

  private static func remedyForRoot(of report: CleaningReport, _ matters: (Int64) -> Bool) -> Remedy? {
    let groups = report.kept.doubted.filter(followsRoot)
    let doubts = groups.compactMap(\.reason.doubt)
    let isForRoot = doubts.contains { !$0.lacksOnlyWord }
    guard isForRoot, matters(groups.reduce(0) { $0 + $1.bytes }) else { return nil }
    guard !doubts.contains(where: \.hasCredentials), !groups.contains(where: isProject) else { return nil }
    // The loose files in a cache home belong to many programs.
    guard !doubts.contains(where: { $0.kind == .cacheHome || $0.kind == .partOfStore }) else { return nil }
    guard let word = word(for: groups, namedDepth: 0) else { return nil }
    // A depth would change what the present entries are, and would not reach a checkout.
    let hasOthers = report.all.entries > 0 || report.kept.groups.contains { $0.reason == .protected(.checkout) }
    return word != .unitFile && hasOthers ? nil : Remedy(word)
  }

  private static func word(for groups: [KeptGroups.Group], namedDepth: Int) -> Remedy.Word? {
    let content = groups.reduce(into: KeptContent()) { $0.add($1.content) }
    guard !content.hasCredentials else { return nil }
    let doubts = groups.compactMap(\.reason.doubt)
    if content.hasCode || doubts.contains(where: { $0.kind == .programs }) {
      return content.depthOfPackages.map { .depth($0 - namedDepth) }
    }
    if doubts.allSatisfy(\.lacksOnlyWord) { return .name }
    return content.isMostlyBlobs ? .unitFile : nil
  }

  /// The numbered folder of a job may have sources among its artifacts. Any other folder with sources is a project.
  private static func isProject(_ group: KeptGroups.Group) -> Bool {
    group.reason.doubt?.isAboutSources == true && !group.place.names.contains(where: FolderSample.isOneOfMany)
  }

  private static func remedy(naming group: KeptGroups.Group) -> Remedy? {
    guard let doubt = group.reason.doubt, group.isWholeFolder, !group.place.isEmpty else { return nil }
    guard !doubt.hasCredentials, !doubt.isAboutSources, doubt.kind != .cacheHome else { return nil }
    guard let word = word(for: [group], namedDepth: group.place.names.count) else { return nil }
    return word == .name || doubt.isInCacheHome ? Remedy(word, for: group.place) : nil
  }
}
