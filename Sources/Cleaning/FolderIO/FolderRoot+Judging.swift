import CFolders
import Dispatch
import FolderCore
import Glibc
import Synchronization
import SystemCalls

extension FolderRoot {
  /// Stays the same when the folder moves within its file system, and differs for a folder that is made again.
  package var lastingIdentity: String { "\((try? status([]))?.st_ino ?? 0) \(leasehold_birth(path))" }

  /// Classifies the root and its subfolders as they are now. It lists the folders of a store, and reads no times. Nil
  /// if the root is not entered at all, or cannot be read.
  package func judge(by settings: FolderSettings) -> FolderJudgement? {
    var settings = settings
    settings.judgement = nil
    let draft = JudgementDraft(of: self, settings)
    if let kept = judgementOfPrograms(by: settings) {
      draft.begin(with: kept)
    } else {
      var survey = Survey(of: self, settings, for: draft)
      survey.run()
    }
    return draft.judgement
  }

  /// Whether it has nothing but a tag and Leasehold's own names.
  package var isEmpty: Bool {
    guard let listing = try? list([]) else { return false }
    var hasName = false
    listing.peek { name, _ in
      let isOwn = name.nameBytes.starts(with: FolderRules.ownPrefix.utf8)
      let isOfNewCache = strcmp(name, "lost+found") == 0 || strcmp(name, FolderRules.cacheTag) == 0
      hasName = hasName || !isOwn && !isOfNewCache
    }
    return !hasName
  }
}

/// A walk that only makes a judgement.
private struct Survey: Sendable {
  /// With this many folders waiting, all processors take a part.
  private static let minSharedFolders = 16

  private let root: FolderRoot
  private let draft: JudgementDraft
  private var rules: FolderRules
  private let withPatterns: FolderRules
  private var waiting: [(path: FolderPath, above: FolderRules.Role)] = [([], .open)]

  init(of root: FolderRoot, _ settings: FolderSettings, for draft: JudgementDraft) {
    withPatterns = FolderRules(settings)
    rules = draft.rules
    self.draft = draft
    self.root = root
  }

  mutating func run() {
    while (1..<Self.minSharedFolders).contains(waiting.count) { visitNext() }
    if !waiting.isEmpty { finishOnAllProcessors() }
  }

  private func finishOnAllProcessors() {
    let shared = Mutex(waiting)
    DispatchQueue.concurrentPerform(iterations: min(Int(leasehold_processors()), Self.minSharedFolders)) { _ in
      var part = self
      part.rules = rules.copy()
      while let folder = shared.withLock({ $0.popLast() }) {
        part.waiting = [folder]
        while !part.waiting.isEmpty { part.visitNext() }
      }
    }
  }

  private mutating func visitNext() {
    guard let folder = waiting.popLast() else { return }
    do { try visit(folder.path, in: folder.above) } catch {
      if !error.isAbsence { draft.noteUnread(folder.path) }
    }
  }

  private func mayEnter(_ path: FolderPath, in above: FolderRules.Role) throws(SystemError) -> Bool {
    guard !path.isEmpty else { return true }
    let isTooDeep = path.names.count > FolderRules.maxDepth
    guard !isTooDeep, withPatterns.protection(ofFolder: path, in: above) == nil else { return false }
    return !root.isMount(path.cString, in: root.descriptor, try root.status(path))
  }

  private mutating func visit(_ folder: FolderPath, in above: FolderRules.Role) throws(SystemError) {
    guard try mayEnter(folder, in: above) else { return draft.noteSkipped(folder, in: above) }
    let listing = try FolderListing(root.open(folder, flags: O_DIRECTORY), order: .inodes)
    let role = root.role(of: folder, in: above, rules, listing)
    guard draft.note(folder: folder, role, in: above, listing) else { return }
    while let name = try listing.next() {
      let path = folder.appending(name: name.nameBytes)
      if listing.isFolder(name) {
        waiting.append((path, role))
      } else {
        draft.note(file: path, in: role, by: rules)
      }
    }
  }
}
