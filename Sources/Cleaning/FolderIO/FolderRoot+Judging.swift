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
    var survey = Survey(of: self, settings)
    guard var judgement = survey.run() else { return nil }
    judgement.identity = lastingIdentity
    judgement.basis = settings.basisOfJudgement
    judgement.madeAtMilliseconds = wallMilliseconds()
    return judgement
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

/// One walk that makes a judgement.
private struct Survey: Sendable {
  /// With this many folders waiting, all processors take a part.
  private static let minSharedFolders = 16

  private let root: FolderRoot
  /// The user's patterns may change from start to start, so these rules have none.
  private var rules: FolderRules
  private let withPatterns: FolderRules
  private var judgement = FolderJudgement(.plain)
  private var waiting: [(path: FolderPath, above: FolderRules.Role)] = []

  init(of root: FolderRoot, _ settings: FolderSettings) {
    var bare = settings
    bare.judgement = nil
    withPatterns = FolderRules(bare)
    bare.excluded = []
    bare.included = []
    rules = FolderRules(bare)
    self.root = root
  }

  mutating func run() -> FolderJudgement? {
    guard let listing = try? FolderListing(root.open([], flags: O_DIRECTORY), order: .inodes) else { return nil }
    let role = root.role(of: [], in: .open, rules, listing)
    switch role {
    case .inTool(let tool): return FolderJudgement(.tool(tool.profile.name))
    case .kept(let kept): return FolderJudgement(.kept(kept.doubtOfRoot))
    case .open: judgement.root = .open
    case .plain: if let kept = root.judgementOfPrograms(by: withPatterns.settings) { return kept }
    case .amongSources, .inEntry, .leftOut: return nil
    }
    judgement.mayBecomeTools = root.isEmpty
    do { try read(listing, of: [], role) } catch { return nil }
    while (1..<Self.minSharedFolders).contains(waiting.count) { visitNext() }
    return waiting.isEmpty ? judgement : finishOnAllProcessors()
  }

  private func finishOnAllProcessors() -> FolderJudgement {
    let shared = Mutex((waiting: waiting, judgement: judgement))
    DispatchQueue.concurrentPerform(iterations: min(Int(leasehold_processors()), Self.minSharedFolders)) { _ in
      var part = self
      part.rules = rules.copy()
      while let folder = shared.withLock({ $0.waiting.popLast() }) {
        part.waiting = [folder]
        while !part.waiting.isEmpty { part.visitNext() }
      }
      shared.withLock { [found = part.judgement] in
        $0.judgement.doubts.merge(found.doubts) { known, _ in known }
        $0.judgement.unjudged.formUnion(found.unjudged)
      }
    }
    return shared.withLock { $0.judgement }
  }

  private mutating func visitNext() {
    guard let folder = waiting.popLast() else { return }
    do { try visit(folder.path, in: folder.above) } catch {
      if !error.isAbsence { judgement.unjudged.insert(folder.path) }
    }
  }

  private mutating func visit(_ path: FolderPath, in above: FolderRules.Role) throws(SystemError) {
    guard rules.protection(ofFolder: path, in: above) == nil else { return }
    let isMount = root.isMount(path.cString, in: root.descriptor, try root.status(path))
    let isTooDeep = path.names.count > FolderRules.maxDepth
    guard !isMount, !isTooDeep, !withPatterns.isExcluded(path, isFolder: true) else {
      judgement.unjudged.insert(path)
      return
    }
    let listing = try FolderListing(root.open(path, flags: O_DIRECTORY), order: .inodes)
    let role = root.role(of: path, in: above, rules, listing)
    let isTagged = above != .open && listing.mayHave(FolderRules.cacheTag) && root.has(FolderRules.cacheTag, in: path)
    switch role {
    case .kept(let kept) where kept.doubt.kind != .cacheHome: judgement.doubts[path] = kept.doubt
    case .inEntry(let entry) where entry.tool == nil: break
    case .open where above == .open, .plain where !isTagged: try read(listing, of: path, role)
    default: judgement.unjudged.insert(path)
    }
  }

  private mutating func read(_ listing: FolderListing, of folder: FolderPath, _ role: FolderRules.Role)
    throws(SystemError)
  {
    while let name = try listing.next() {
      let path = folder.appending(name: name.nameBytes)
      if listing.isFolder(name) {
        waiting.append((path, role))
      } else if case .doubted(let doubt)? = rules.role(ofFile: path, in: role).protection, doubt.kind != .personalFile {
        // The name of a personal file protects it in any case.
        judgement.doubts[path] = doubt
      }
    }
  }
}
