import FolderCore
import FolderIO
import References
import SpaceRule
import SystemCalls

/// Gives a cleaner the references of its cache, also if its folder is only the `ac`, `cas` or `nar` of one.
extension FolderCleaner {
  enum CachePart {
    case whole
    /// The outputs or archives of the cache at `top`, whose referrers are not cleaned.
    case blobs(ActionKind, top: FolderRoot)
    case results(top: FolderRoot, outputs: FolderRoot)
    case outputs(results: FolderCleaner)
  }

  private static let resultsName = "ac"

  /// Connects the folders that are parts of one cache. Returns them in the order for their cleaning, with results first.
  /// `typedPaths` are those of the command line, where a link may have the name of such a part.
  package static func joined(_ cleaners: [FolderCleaner], typedPaths: [String]) -> [FolderCleaner] {
    for cleaner in cleaners {
      let root = cleaner.folder.root
      let paths = typedPaths.filter { resolvedPath($0) == root.path } + [root.path]
      guard let (kind, top) = paths.lazy.compactMap(cache(withBlobsAt:)).first else { continue }
      let resultsPath = resolvedPath("\(top.path)/\(resultsName)")
      if kind == .bazel, let results = cleaners.first(where: { $0 !== cleaner && $0.folder.root.path == resultsPath }) {
        results.part = .results(top: top, outputs: root)
        cleaner.part = .outputs(results: results)
      } else {
        cleaner.part = .blobs(kind, top: top)
      }
    }
    return cleaners.filter { $0.cleanerOfResults == nil } + cleaners.filter { $0.cleanerOfResults != nil }
  }

  private static func cache(withBlobsAt path: String) -> (kind: ActionKind, top: FolderRoot)? {
    guard let name = path.split(separator: "/").last(where: { $0 != "." }) else { return nil }
    guard let kind = ActionKind.allCases.first(where: { $0.blobFolder == name }) else { return nil }
    // A folder that cannot be opened shows no sign of a cache.
    guard let top = try? FolderRoot(path: resolvedPath(String(path[..<name.startIndex]))) else { return nil }
    return kind == .bazel && top.lacks(FolderPath(resultsName.utf8)) ? nil : (kind, top)
  }

  /// Nil unless this folder has the outputs of that one.
  var cleanerOfResults: FolderCleaner? { if case .outputs(let results) = part { results } else { nil } }

  func makeReferences() -> FolderReferences {
    func make(in top: FolderRoot, _ subfolders: [FolderPath: FolderRoot], _ reads: TracedReads) -> FolderReferences {
      FolderReferences(in: top, subfolders: subfolders, .keys, unzip: unzip, expiry: retention, tracedReads: reads)
    }
    let outputsName = FolderPath(ActionKind.bazel.blobFolder.utf8)
    switch part {
    case .whole: return make(in: folder.root, [:], tracedReads)
    case .blobs(let kind, let top):
      let name = FolderPath(kind.blobFolder.utf8)
      return make(in: top, [name: folder.root], tracedReads == .always ? .always : .never).view(from: name)
    case .results(let top, let outputs):
      let name = FolderPath(Self.resultsName.utf8)
      return make(in: top, [name: folder.root, outputsName: outputs], tracedReads).view(from: name)
    case .outputs(let results): return results.references.view(from: outputsName)
    }
  }

  /// Call it before each plan for space.
  func renewSharedRanks() {
    references.forgetRanks()
    retention.sharedRank = nil
    retention.sharedRank = { [references, retention] entry in
      let rank = references.rank(of: entry) { retention.rank(of: $0).usedMilliseconds }
      return rank.map { UseOrder.Rank(usedMilliseconds: $0.usedMilliseconds, name: $0.name) }
    }
  }

  /// Stores the reads that have set access times. Nil unless the next run will lack something because of them.
  package func complaintAfterStoringOwnReads() -> String? {
    let failure = folder.root.storeOwnReads()
    let hidesReads = folder.root.mount.recording == .daily
    guard failure != nil || hidesReads, case let count = references.tracedCount, count > 0 else { return nil }
    let harm =
      failure.map { "Later runs take that for a use, because it could not be noted in \($0)" }
      ?? "Under relatime, that hides the reads of the next day, so their TTL begins again"
    return """
      reading the results of Bazel or the narinfo files in \(folder.root.path) has set the access time of \(count) \
      of them, because they belong to another user. \(harm): run it as that user, or as root
      """
  }
}
