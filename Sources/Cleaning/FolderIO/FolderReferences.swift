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

  private let files: ActionFiles
  private let reach: Reach
  private let isExpired: @Sendable (FolderEntry) -> Bool
  private let surveys = Mutex<[ReferenceScope: ScopeSurvey]>([:])

  /// A result of Bazel that `isExpired` is read only if it stays all the same.
  package init(
    in root: FolderRoot, _ reach: Reach, unzip: ActionWalk.Unzip? = nil,
    isExpired: @escaping @Sendable (FolderEntry) -> Bool = { _ in false }
  ) {
    var files = ActionFiles(root, unzip: unzip ?? { _ in nil }) { $0.array.contains(0) ? nil : $0.array }
    files.goesByTimes = true
    self.files = files
    self.reach = reach
    self.isExpired = isExpired
  }

  /// Gives a file the uses of all that need it.
  package func complete(_ entry: inout FolderEntry, _ membership: Membership?) {
    guard let scope = scope(of: entry.path, membership) else { return }
    let key = Bytes(entry.path)
    let own = entry.times
    let found = ask(scope) { $0.hasActions ? (times: $0.times(of: key, own: own), doubt: $0.doubt(about: key)) : nil }
    guard let found else { return }
    entry.hasReferences = true
    entry.times = found.times
    guard let doubt = found.doubt, membership != nil, entry.protection == nil else { return }
    entry.protection = .irreplaceable(KeepReason.mayBeNamed(doubt).explanation.text)
  }

  /// Reads the actions that have arrived, have changed, or have outlived their expiry.
  package func update(isGone: (FolderPath) -> Bool) {
    surveys.withLock { surveys in
      for scope in Array(surveys.keys) { surveys[scope]?.update { isGone($0.path) } }
    }
  }

  /// Why this action has to go for lack of a file; nil if it need not.
  package func reasonToEnd(_ entry: FolderEntry) -> String? {
    guard let scope = scope(of: entry.path, entry.membership) else { return nil }
    guard let file = ask(scope, { $0.ended[Bytes(entry.path)] }), files.presence(of: file) == .absent else {
      return nil
    }
    return MissingFiles.reason(file)
  }

  /// Nil unless an action that is not gone names this entry, or may do so. A doubt does not hold against a limit on space,
  /// which any client could otherwise end with one upload.
  package func reasonToKeep(_ entry: FolderEntry, needsSpace: Bool, isGone: (FolderPath) -> Bool) -> KeepReason? {
    guard let scope = scope(of: entry.path, entry.membership) else { return nil }
    let key = Bytes(entry.path)
    return ask(scope) { survey in
      let keeper = survey.graph.keeper(of: key) { !isGone($0.array) && files.presence(of: $0) != .absent }
      if keeper != nil { return .namedByKeptFile }
      return needsSpace ? nil : survey.doubt(about: key).map(KeepReason.mayBeNamed)
    }
  }

  /// The files that need this entry, in the order of their deletion.
  package func referrers(of entry: FolderEntry) -> [FolderPath] {
    guard let scope = scope(of: entry.path, entry.membership) else { return [] }
    return ask(scope) { $0.graph.allReferrers(of: Bytes(entry.path)).map(\.array) }
  }

  private func scope(of path: FolderPath, _ membership: Membership?) -> ReferenceScope? {
    guard let membership else {
      guard reach == .keys, path.withUnsafeBytes(Self.mayHaveScope) else { return nil }
      return ReferenceScope(Bytes(path))
    }
    return membership.nixCache.map { ReferenceScope(.nix, prefix: Bytes($0.path.appending(name: []))) }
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

  private func ask<Answer: Sendable>(_ scope: ReferenceScope, _ question: (ScopeSurvey) -> Answer) -> Answer {
    surveys.withLock { surveys in
      if let known = surveys[scope] { return question(known) }
      var survey = ScopeSurvey(of: scope, in: files)
      survey.update { scope.kind == .bazel && isExpired($0) }
      surveys[scope] = survey
      return question(survey)
    }
  }
}

extension Membership {
  /// The binary cache of Nix in which narinfo files may need this entry.
  var nixCache: ToolFolder? { if case .narInfos? = unit?.pointers { tool } else { nil } }
}
