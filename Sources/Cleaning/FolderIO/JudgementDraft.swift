import FolderCore
import Synchronization
import SystemCalls

/// Makes a judgement from what one whole walk of the root finds, on any number of threads.
package final class JudgementDraft: Sendable {
  /// The user's patterns may change from start to start, so these rules have none.
  let rules: FolderRules
  private let root: FolderRoot
  /// Nil until the root is entered, and if it cannot be read to the end.
  private let notes = Mutex<FolderJudgement?>(nil)

  package init(of root: FolderRoot, _ settings: FolderSettings) {
    var bare = settings
    bare.judgement = nil
    bare.excluded = []
    bare.included = []
    rules = FolderRules(bare)
    self.root = root
  }

  /// It is valid only after the end of the walk, because a folder without a note counts as a part of the store.
  package var judgement: FolderJudgement? {
    guard let notes = notes.withLock({ $0 }) else { return nil }
    var judgement = notes
    judgement.doubts = notes.doubts.filter { notes.decidesContent(of: $0.key.parentPath) }
    judgement.unjudged = notes.unjudged.filter { notes.decidesContent(of: $0.parentPath) }
    judgement.identity = root.lastingIdentity
    judgement.basis = rules.settings.basisOfJudgement
    judgement.madeAtMilliseconds = wallMilliseconds()
    return judgement
  }

  /// Returns whether the judgement depends on the folder's names. None of them must have been taken from `listing`.
  @discardableResult
  func note(folder path: FolderPath, _ role: FolderRules.Role, in above: FolderRules.Role, _ listing: FolderListing)
    -> Bool
  {
    guard !path.isEmpty else { return noteRoot(role) }
    guard above.isOpenOrPlain else { return false }
    let isTagged = above != .open && listing.mayHave(FolderRules.cacheTag) && root.has(FolderRules.cacheTag, in: path)
    switch role {
    case .kept(let kept) where kept.doubt.kind != .cacheHome: notes.withLock { $0?.doubts[path] = kept.doubt }
    case .inEntry(let entry) where entry.tool == nil: break
    case .open where above == .open, .plain where !isTagged: return true
    default: noteUnread(path)
    }
    return false
  }

  /// `rules` may be a thread's copy of this draft's rules.
  func note(file path: FolderPath, in above: FolderRules.Role, by rules: FolderRules) {
    guard above.isOpenOrPlain, case .doubted(let doubt)? = rules.role(ofFile: path, in: above).protection else {
      return
    }
    // The name of a personal file protects it in any case.
    if doubt.kind != .personalFile { notes.withLock { $0?.doubts[path] = doubt } }
  }

  /// For a folder that the walk does not open.
  func noteSkipped(_ path: FolderPath, in above: FolderRules.Role) {
    if above.isOpenOrPlain, rules.protection(ofFolder: path, in: above) == nil { noteUnread(path) }
  }

  func noteUnread(_ path: FolderPath) {
    notes.withLock { notes in
      if path.isEmpty { notes = nil } else { notes?.unjudged.insert(path) }
    }
  }

  func begin(with judgement: FolderJudgement) { notes.withLock { $0 = judgement } }

  private func noteRoot(_ role: FolderRules.Role) -> Bool {
    var judgement: FolderJudgement
    switch role {
    case .inTool(let tool): judgement = FolderJudgement(.tool(tool.profile.name))
    case .kept(let kept): judgement = FolderJudgement(.kept(kept.doubtOfRoot))
    case .open: judgement = FolderJudgement(.open)
    case .plain: judgement = FolderJudgement(.plain)
    case .amongSources, .inEntry, .leftOut: return false
    }
    judgement.mayBecomeTools = judgement.isOfStore && root.isEmpty
    begin(with: judgement)
    return judgement.isOfStore
  }
}

extension FolderJudgement {
  /// A cleaning also enters the folders that are kept or unjudged. What it finds there is no part of a judgement.
  fileprivate func decidesContent(of folder: FolderPath) -> Bool {
    let enclosing = sequence(first: folder, next: \.parentPath).prefix { !$0.isEmpty }
    return isOfStore && !enclosing.contains { unjudged.contains($0) || doubts[$0] != nil }
  }
}
