/// The paths that stay for a reason that `doctor` names.
package struct KeptPaths: Sendable {
  package struct Group: Sendable {
    package var count = 0
    package let example: FolderPath
  }

  package private(set) var groups: [KeepReason: Group] = [:]
  /// By the hash of the path.
  private var paths: [UInt64: KeepReason] = [:]

  package init() {}

  /// Adds the counts of other paths.
  package mutating func add(_ other: KeptPaths) {
    groups.merge(other.groups) { Group(count: $0.count + $1.count, example: $0.example) }
  }

  /// Replaces what is known of this path. `reason` is nil if it has gone.
  package mutating func note(_ path: FolderPath, _ reason: KeepReason?) {
    if !paths.isEmpty, let former = paths.removeValue(forKey: pathHash(path)) {
      groups[former]?.count -= 1
      if groups[former]?.count == 0 { groups[former] = nil }
    }
    guard let reason, reason.explanation.mark != nil else { return }
    paths[pathHash(path)] = reason
    groups[reason, default: Group(example: path)].count += 1
  }
}
