import FolderCore
import SystemCalls

/// A folder that is watched is judged once, and not at each look.
extension CacheFolder {
  /// Opens the root unless it must not be cleaned. Also returns the judgement that the file has about it.
  static func open(_ settings: FolderSettings, _ file: JudgementFile?) throws(FolderError) -> (
    root: FolderRoot, judgement: FolderJudgement?
  ) {
    let root = try FolderRoot(path: settings.root, hasLeases: settings.hasLeases)
    let judgement = try file?.judgement(of: root, settings)
    if let reason = RootGuard.refusal(of: settings, isJudged: judgement != nil) {
      throw FolderError(path: settings.root, reason: reason, remedy: RootGuard.remedy(forKept: settings))
    }
    return (root, judgement)
  }

  /// Judges the folder, unless a stored judgement holds. Call it before the first scan.
  package func judge() {
    isJudgedOnce = true
    guard rules.settings.needsJudgement, rules.settings.judgement == nil else { return }
    adopt(root.judge(by: rules.settings), isStored: false)
  }

  /// For `clean`, which stores no judgement.
  package func keepRestOfPrograms() {
    if let judgement = root.judgementOfPrograms(by: rules.settings) { adopt(judgement, isStored: true) }
  }

  /// What would let the files go that arrive beside the root's programs; nil if the root is not kept for programs.
  package var judgementBesidePrograms: FolderJudgement? {
    rules.settings.judgement.flatMap { root.judgement(besideProgramsOf: $0, by: rules.settings) }
  }

  package func adopt(unstored judgement: FolderJudgement) { adopt(judgement, isStored: false) }

  /// Takes what `leasehold watch --agree` has stored. Returns whether it was there.
  package func takeAgreement() throws(FolderError) -> Bool {
    guard let stored = try judgementFile?.judgement(of: root, rules.settings), stored.isBesidePrograms else {
      return false
    }
    adopt(stored, isStored: true)
    return true
  }

  /// Judges the directory that has taken the root's path. A tool may have removed its folder, and be filling it again.
  func judgeReplacement(after former: FolderJudgement?) {
    guard var judgement = root.judge(by: rules.settings) else { return }
    judgement.mayBecomeTools = true
    if case .tool? = former?.root, let former { judgement.root = former.root }
    adopt(judgement, isStored: false)
  }

  /// Called before each deletion. After the first one, no tool can move into the folder any more.
  func closeJudgement() {
    guard var judgement = rules.settings.judgement, judgement.mayBecomeTools else { return }
    judgement.mayBecomeTools = false
    if let tool = root.role(of: [], in: .open, rules).tool { judgement.root = .tool(tool.profile.name) }
    adopt(judgement, isStored: false)
  }
}
