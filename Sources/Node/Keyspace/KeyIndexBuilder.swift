import Primitives

/// Builds a key index from keys in rising order: leaves are filled one after another, without searches.
struct KeyIndexBuilder: Sendable {
  /// Keys per node, out of `KeySlots.capacity`: leaves room for later insertions.
  private static let keysPerNode = 76

  /// Full leaves.
  private var leaves: [IndexNode] = []
  /// The leaf that is being filled.
  private var last: IndexNode = IndexLeaf()

  /// The history of the highest key.
  var lastHistory: KeyHistory { last.leaf.slots[last.count - 1] }

  /// - Parameter key: must be above all keys so far.
  mutating func append(_ key: Bytes, _ first: VersionReference) {
    if last.count == Self.keysPerNode {
      leaves.append(last)
      last = IndexLeaf()
    }
    IndexNode.makeUnique(&last)
    last.leaf.slots.insert(key, KeyHistory(first, .unknown), at: last.count)
  }

  /// Adds a version to the history of the highest key.
  mutating func appendToLast(_ reference: VersionReference) {
    IndexNode.makeUnique(&last)
    last.leaf.slots[last.count - 1].append(reference, .unknown)
  }

  /// Call it once. The nodes are moved out of the builder, so that the index can change them without a copy.
  mutating func finish() -> KeyIndex {
    var level = leaves
    level.append(last)
    (leaves, last) = ([], IndexLeaf())
    while level.count > 1 { level = Self.parents(of: level) }
    return KeyIndex(root: level[0])
  }

  /// The smallest number of parent nodes that can hold the children, evenly filled.
  private static func parents(of children: [IndexNode]) -> [IndexNode] {
    let count = (children.count + keysPerNode - 1) / keysPerNode
    return (0..<count).map { number in
      let branch = IndexBranch()
      for child in children[children.count * number / count..<children.count * (number + 1) / count] {
        branch.slots.insert(child.firstKey, child, at: branch.slots.count)
      }
      return branch
    }
  }
}
