import FolderCore

extension FolderRoot {
  /// More entries than this are a store of their own. That also bounds the walk in a large cache.
  private static let maxEntriesAmongPrograms = 1_000
  /// Programs are nearly all of a folder if they have this many times the bytes of its entries.
  private static let minProgramRatio: Int64 = 20

  /// Keeps the whole root if nearly all of it is kept as programs, because the few other files then belong to them. Nil for
  /// any other folder.
  package func judgementOfPrograms(by settings: FolderSettings) -> FolderJudgement? {
    let rules = FolderRules(settings)
    guard settings.keepsRestOfPrograms, showsCode(rules), case .plain = role(of: [], in: .open, rules) else {
      return nil
    }
    var programBytes: Int64 = 0
    var plainBytes: Int64 = 0
    var entryCount = 0
    for entry in FolderWalk(self, rules) {
      if case .doubted(let doubt)? = entry.protection, doubt.isAboutCode { programBytes += entry.diskBytes }
      guard entry.protection == nil else { continue }
      if entry.tool == nil { plainBytes += entry.diskBytes }
      entryCount += 1
      guard entryCount <= Self.maxEntriesAmongPrograms else { return nil }
    }
    let isNearlyAll = programBytes >= max(ReportText.trifleBytes, Self.minProgramRatio * plainBytes)
    return plainBytes > 0 && isNearlyAll ? FolderJudgement(.kept(Doubt(.projects))) : nil
  }

  private func showsCode(_ rules: FolderRules) -> Bool {
    FolderProbe(root: self, path: [], rules: rules, readsFiles: false).sample(.tree).showsCode
  }
}
