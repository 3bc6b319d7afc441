/// The paths that stay for a reason that `doctor` names. What stays for lack of evidence is in the last scan's `CleaningReport`.
package struct KeptPaths: Sendable {
  package struct Group: Sendable {
    package var count = 0
    package let example: FolderPath
  }

  package private(set) var groups: [KeepReason: Group] = [:]
  /// By the hash of the path.
  private var paths: [UInt64: KeepReason] = [:]

  package init() {}

  /// Replaces what is known of this path. `reason` is nil if it has gone.
  package mutating func note(_ path: FolderPath, _ reason: KeepReason?) {
    if !paths.isEmpty, let former = paths.removeValue(forKey: pathHash(path)) {
      groups[former]?.count -= 1
      if groups[former]?.count == 0 { groups[former] = nil }
    }
    guard let reason, reason.explanation.mark != nil, reason.doubt == nil else { return }
    paths[pathHash(path)] = reason
    groups[reason, default: Group(example: path)].count += 1
  }
}
