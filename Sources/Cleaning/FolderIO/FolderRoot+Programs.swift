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

  /// For a root that is kept because it has mostly programs: a judgement that keeps them, and the files that were beside
  /// them at the time of `kept`. Nil for any other root, and for one that also has sources or credentials.
  package func judgement(besideProgramsOf kept: FolderJudgement, by settings: FolderSettings) -> FolderJudgement? {
    guard case .kept(let doubt) = kept.root, doubt.kind == .projects, !doubt.hasCredentials else { return nil }
    var judgement = kept
    judgement.root = .plain
    judgement.doubts = [[]: Doubt(.programs)]
    var trial = settings
    trial.judgement = judgement
    trial.excluded = []
    var hasPrograms = false
    for entry in FolderWalk(self, FolderRules(trial)) {
      switch entry.protection {
      case .doubted(let doubt)? where doubt.isAboutSources || doubt.hasCredentials: return nil
      case .checkout?, .holdsCheckout?, .personalFolder?: return nil
      case .doubted(let doubt)? where !doubt.isAboutFile:
        if doubt.kind == .programs { hasPrograms = true }
        judgement.doubts[entry.path] = doubt
      case nil where entry.tool == nil && entry.times.written <= kept.madeAtMilliseconds:
        judgement.doubts[entry.path] = Doubt(.besideProjects)
      default: break
      }
      guard judgement.doubts.count <= Self.maxEntriesAmongPrograms else { return nil }
    }
    return hasPrograms ? judgement : nil
  }

  private func showsCode(_ rules: FolderRules) -> Bool {
    FolderProbe(root: self, path: [], rules: rules, readsFiles: false).sample(.tree).showsCode
  }
}
