import Primitives
import SpaceRule

/// A minimum of free space or inodes that the deletion of all entries would not reach.
package struct Shortfall: Sendable {
  package let resource: SpacePlan.Resource
  package let amount: Int64
  private let root: String

  package init(resource: SpacePlan.Resource, amount: Int64, root: String) {
    self.resource = resource
    self.amount = amount
    self.root = root
  }

  /// One for each resource that is lacking.
  package static func all(of plan: SpacePlan, root: String) -> [Shortfall] {
    SpacePlan.Resource.allCases.compactMap { resource in
      plan.unreachable[resource].map { Shortfall(resource: resource, amount: $0, root: root) }
    }
  }

  package var minimum: String { resource == .bytes ? "minimum free space" : "minimum of free inodes" }

  package var sentence: String {
    let flag = resource == .bytes ? "--min-free" : "--min-free-inodes"
    return """
      The \(minimum) cannot be reached: other files fill the disk of \(root), which would still lack \
      \(resource.text(amount)). Lower \(flag), or make room. Only \(SpacePlan.ruleForRecentEntries).
      """
  }
}

extension UseOrder.Rank {
  /// `lastUseMilliseconds` is that of the entry's lease, if it has one.
  package init(_ entry: FolderEntry, lastUseMilliseconds: Int64? = nil) {
    self.init(usedMilliseconds: lastUseMilliseconds ?? entry.lastUseByTimes, name: pathHash(entry.path))
  }
}
