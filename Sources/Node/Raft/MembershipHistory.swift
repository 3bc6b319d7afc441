/// The memberships along the log: the one at its base, and those of later entries. The last one is in force (thesis
/// §4.1). The others are needed when entries are truncated, and for snapshots.
struct MembershipHistory: Sendable {
  private var base: Membership
  /// Ascending by index.
  private var changes: [(index: LogIndex, membership: Membership)] = []

  init(base: Membership) { self.base = base }

  var latest: Membership { changes.last?.membership ?? base }

  /// The index of the entry with `latest`; 0 if it is the base's membership.
  var latestIndex: LogIndex { changes.last?.index ?? 0 }

  func hasChange(behind old: LogIndex, through index: LogIndex) -> Bool {
    changes.contains { $0.index > old && $0.index <= index }
  }

  /// The membership in force after the entry at `index`.
  func membership(asOf index: LogIndex) -> Membership {
    changes.last { $0.index <= index }?.membership ?? base
  }

  /// Returns true if the entry contains a membership.
  mutating func append(_ entry: Entry) -> Bool {
    guard case .membership(let membership, _) = entry.payload else { return false }
    changes.append((entry.index, membership))
    return true
  }

  /// Removes the memberships from `index` on. Returns true if there were any.
  mutating func truncate(from index: LogIndex) -> Bool {
    guard latestIndex >= index else { return false }
    changes.removeAll { $0.index >= index }
    return true
  }

  /// Drops the memberships up to `index`, except the last of them.
  mutating func compact(through index: LogIndex) {
    guard let first = changes.first, first.index <= index else { return }
    base = membership(asOf: index)
    changes.removeAll { $0.index <= index }
  }
}
