import FolderCore
import Glibc
import Primitives
import References
import Synchronization
import SystemCalls
import ToolProfiles

/// The references in a folder that is judged by the times of its files, for any number of threads. It reads a cache of Bazel or
/// Nix when a walk meets the first of its files, so a folder without such files causes no read.
package final class FolderReferences: Sendable {
  /// Which entries may have references.
  package enum Reach: Sendable {
    /// Only those under the profile of Nix. The store knows the references of the others.
    case profile
    case keys
  }

  /// What the folders of one cache have in common.
  private final class Shared: Sendable {
    let files: ActionFiles
    let reach: Reach
    let expiry: Retention?
    let tracedReads: TracedReads
    let surveys = Mutex<[ReferenceScope: ScopeSurvey]>([:])
    /// By subfolder: the hashes of the paths that its last pass has deleted, or would delete.
    let deleted = Mutex<[FolderPath: Set<UInt64>]>([:])

    init(_ files: ActionFiles, _ reach: Reach, expiry: Retention?, _ tracedReads: TracedReads) {
      self.files = files
      self.reach = reach
      self.expiry = expiry
      self.tracedReads = tracedReads
    }

    /// A result of Bazel that has expired is read only if it stays all the same.
    func survey(of scope: ReferenceScope, canWait: Bool) -> ScopeSurvey {
      var survey = ScopeSurvey(of: scope, in: files)
      survey.update(tracedReads, awaiting: canWait ? expiry : nil) {
        scope.kind == .bazel && expiry?.isExpired($0) == true
      }
      return survey
    }
  }

  private let shared: Shared
  /// The folder in the cache to which the paths of entries are relative. Empty for the top.
  private let subfolder: FolderPath

  private var files: ActionFiles { shared.files }

  /// If only some folders of the root are cleaned, they are the `subfolders`, and each gets its `view`.
  package convenience init(
    in root: FolderRoot, subfolders: [FolderPath: FolderRoot] = [:], _ reach: Reach, unzip: ActionWalk.Unzip? = nil,
    expiry: Retention? = nil, tracedReads: TracedReads = .always
  ) {
    var files = ActionFiles(root, unzip: unzip ?? { _ in nil }) { $0.array.contains(0) ? nil : $0.array }
    files.goesByTimes = true
    files.subfolders = subfolders
    self.init(Shared(files, reach, expiry: expiry, tracedReads), subfolder: [])
  }

  private init(_ shared: Shared, subfolder: FolderPath) {
    self.shared = shared
    self.subfolder = subfolder
  }

  package func view(from subfolder: FolderPath) -> FolderReferences { FolderReferences(shared, subfolder: subfolder) }

  /// Gives a file the uses of all that need it.
  package func complete(_ entry: inout FolderEntry, _ membership: Membership?) {
    guard let scope = scope(of: entry.path, membership) else { return }
    let key = key(of: entry.path)
    let own = entry.times
    let found = ask(scope) { $0.hasActions ? (times: $0.times(of: key, own: own), doubt: $0.doubt(about: key)) : nil }
    guard let found else { return }
    entry.hasReferences = true
    entry.times = found.times
    guard let doubt = found.doubt, membership != nil, entry.protection == nil else { return }
    entry.protection = .irreplaceable(KeepReason.mayBeNamed(doubt).explanation.text)
  }

  /// Nothing names a result of Bazel.
  package func mayBeNamed(_ entry: FolderEntry) -> Bool {
    entry.hasReferences && ReferenceRole(key(of: entry.path)) != .action(.bazel)
  }

  /// Reads the actions that have arrived, have changed, or have outlived their expiry.
  package func update(isGone: (FolderPath) -> Bool) {
    shared.surveys.withLock { surveys in
      for scope in Array(surveys.keys) where surveys[scope]?.objection == nil {
        surveys[scope]?.update(shared.tracedReads, awaiting: nil) { isDeleted($0.path, isGone) }
      }
    }
  }

  /// Tells the other folders of the cache what a pass has deleted here.
  package func noteDeleted(_ pathHashes: Set<UInt64>) {
    if !subfolder.isEmpty { shared.deleted.withLock { $0[subfolder] = pathHashes } }
  }

  // MARK: Another user's files

  /// A limit cannot wait for an expiry. Returns whether any reading has waited.
  package func endWaiting() -> Bool {
    shared.surveys.withLock { surveys in
      let waiting = surveys.filter { $0.value.objection == .referrersReadLater }.keys
      for scope in waiting { surveys[scope] = shared.survey(of: scope, canWait: false) }
      return !waiting.isEmpty
    }
  }

  /// How many of the actions here have got another access time because they were read.
  package var tracedCount: Int {
    let traced = shared.surveys.withLock { $0.values.flatMap(\.traced) }
    return traced.count { path(of: $0.array) != nil && files.presence(of: $0) != .absent }
  }

  // MARK: Questions

  package func forgetRanks() {
    shared.surveys.withLock { surveys in
      for scope in Array(surveys.keys) { surveys[scope]?.forgetRanks() }
    }
  }

  /// See `ScopeSurvey.rank`.
  package func rank(of entry: FolderEntry, by use: (FolderEntry) -> Int64) -> ReferenceRanks.Rank? {
    guard let scope = scope(of: entry.path, entry.membership) else { return nil }
    return ask(scope) { $0.rank(of: key(of: entry.path), usedAt: entry.lastUseByTimes, by: use) }
  }

  /// Why this action has to go for lack of a file; nil if it need not.
  package func reasonToEnd(_ entry: FolderEntry) -> String? {
    guard let scope = scope(of: entry.path, entry.membership) else { return nil }
    guard let file = ask(scope, { $0.ended[key(of: entry.path)] }), files.presence(of: file) == .absent else {
      return nil
    }
    return MissingFiles.reason(file)
  }

  /// Nil unless an action that is not gone names this entry, or may do so. A doubt does not hold against a limit on space,
  /// which any client could otherwise end with one upload.
  package func reasonToKeep(_ entry: FolderEntry, needsSpace: Bool, isGone: (FolderPath) -> Bool) -> KeepReason? {
    guard let scope = scope(of: entry.path, entry.membership) else { return nil }
    let key = key(of: entry.path)
    return ask(scope) { survey in
      if let objection = survey.objection { return objection }
      guard mayBeNamed(entry) else { return nil }
      let keeper = survey.graph.keeper(of: key) { !isDeleted($0.array, isGone) && files.presence(of: $0) != .absent }
      guard let keeper else { return needsSpace ? nil : survey.doubt(about: key).map(KeepReason.mayBeNamed) }
      let isCleaned = subfolder.isEmpty || files.subfolders.keys.contains(where: keeper.array.isAtOrBelow)
      return isCleaned ? .namedByKeptFile : .namedFromOutside(files.root.path)
    }
  }

  /// The files here that need this entry, in the order of their deletion.
  package func referrers(of entry: FolderEntry) -> [FolderPath] {
    guard let scope = scope(of: entry.path, entry.membership) else { return [] }
    return ask(scope) { $0.graph.allReferrers(of: key(of: entry.path)).compactMap { path(of: $0.array) } }
  }

  // MARK: Paths

  private func key(of path: FolderPath) -> Bytes { Bytes(subfolder.isEmpty ? path : subfolder.appending(name: path)) }

  /// Nil for a file in another folder of the cache.
  private func path(of key: FolderPath) -> FolderPath? {
    if subfolder.isEmpty { return key }
    return key.isAtOrBelow(subfolder) ? FolderPath(key.dropFirst(subfolder.count + 1)) : nil
  }

  private func isDeleted(_ key: FolderPath, _ isGoneHere: (FolderPath) -> Bool) -> Bool {
    if let path = path(of: key) { return isGoneHere(path) }
    return shared.deleted.withLock { $0[key.parentPath]?.contains(pathHash(FolderPath(key.lastName))) == true }
  }

  private func scope(of path: FolderPath, _ membership: Membership?) -> ReferenceScope? {
    guard let membership else {
      guard shared.reach == .keys, !subfolder.isEmpty || path.withUnsafeBytes(Self.mayHaveScope) else { return nil }
      return ReferenceScope(key(of: path))
    }
    return membership.nixCache.map { ReferenceScope(.nix, prefix: key(of: $0.path.appending(name: []))) }
  }

  /// A quick test that nearly all other paths fail, since a walk asks for each file. It looks only at the last two letters of
  /// each name: those of `ac`, `cas`, `nar`, `.narinfo` and `.ls`.
  private static func mayHaveScope(_ path: UnsafeRawBufferPointer) -> Bool {
    guard let base = path.baseAddress else { return false }
    var start = 0
    while start < path.count {
      let nextSlash = memchr(base + start, Int32(UInt8(ascii: "/")), path.count - start)
      let end = nextSlash.map { UnsafeRawPointer($0) - base } ?? path.count
      if end - start >= 2 {
        switch (Unicode.Scalar(path[end - 2]), Unicode.Scalar(path[end - 1])) {
        case ("a", "c"), ("a", "s"), ("a", "r"), ("f", "o"), ("l", "s"): return true
        default: break
        }
      }
      start = end + 1
    }
    return false
  }

  private func ask<Answer: Sendable>(_ scope: ReferenceScope, _ question: (inout ScopeSurvey) -> Answer) -> Answer {
    shared.surveys.withLock { surveys in
      question(&surveys[scope, default: shared.survey(of: scope, canWait: true)])
    }
  }
}

extension Membership {
  /// The binary cache of Nix in which narinfo files may need this entry.
  var nixCache: ToolFolder? { if case .narInfos? = unit?.pointers { tool } else { nil } }
}
