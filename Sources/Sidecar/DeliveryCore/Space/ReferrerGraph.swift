import Primitives
import References

/// Some entries of one cache that refer to others.
package struct ReferrerGraph: Sendable {
  package private(set) var lastUses: [Bytes: Int64] = [:]
  private var graph = ReferenceGraph()

  package init() {}

  package mutating func add(_ key: Bytes, refs: [Bytes], usedAt: Int64) {
    lastUses[key] = usedAt
    graph.add(key, naming: refs)
  }

  /// All entries that need this one. Unless they form a ring, each comes before those that it refers to.
  package func referrers(of key: Bytes) -> [Bytes] { graph.allReferrers(of: key) }
}
