import Primitives

/// One node of the key index, a B+tree. Copies of an index share nodes. A writer first makes the node unique
/// (`makeUnique`), so a change after a copy duplicates the nodes on one path, not the tree. It is `@unchecked Sendable`
/// because a node that more than one value can reach is never written.
class IndexNode: @unchecked Sendable {
  /// True for an `IndexLeaf`, false for an `IndexBranch`.
  final let isLeaf: Bool
  /// A node with fewer slots than `sparseCount` is merged with a neighbour if both have at most `mergedCount` together.
  static let sparseCount = 20
  static let mergedCount = 64

  /// Size of a node without its slots' memory: the head of every object, `isLeaf` and the slots.
  static var objectBytes: Int { 24 + MemoryLayout<KeySlots<KeyHistory>>.size }

  fileprivate init(isLeaf: Bool) { self.isLeaf = isLeaf }

  @inline(__always)
  final var leaf: IndexLeaf { unsafeDowncast(self, to: IndexLeaf.self) }
  @inline(__always)
  final var branch: IndexBranch { unsafeDowncast(self, to: IndexBranch.self) }

  final var count: Int { isLeaf ? leaf.slots.count : branch.slots.count }
  final var firstKey: Bytes { isLeaf ? leaf.slots.key(at: 0) : branch.slots.key(at: 0) }

  @inline(__always)
  static func makeUnique(_ node: inout IndexNode) {
    if !isKnownUniquelyReferenced(&node) { node = node.duplicate() }
  }

  private final func duplicate() -> IndexNode {
    isLeaf ? IndexLeaf(leaf.slots.duplicate()) : IndexBranch(branch.slots.duplicate())
  }
}

/// Keys with their histories.
final class IndexLeaf: IndexNode, @unchecked Sendable {
  var slots: KeySlots<KeyHistory>

  init(_ slots: consuming KeySlots<KeyHistory> = KeySlots()) {
    self.slots = slots
    super.init(isLeaf: true)
  }
}

/// Children in order. The key of each child but the first is at or below all keys of that child and above all keys of
/// the child before. The first child holds everything below the second child's key, even keys below its own.
final class IndexBranch: IndexNode, @unchecked Sendable {
  var slots: KeySlots<IndexNode>

  init(_ slots: consuming KeySlots<IndexNode> = KeySlots()) {
    self.slots = slots
    super.init(isLeaf: false)
  }

  /// Keeps the keys in order when the first child was split at `key`: that child may hold keys below its own key.
  func lowerFirst(below key: Bytes) {
    if key <= slots.key(at: 0) { slots.lowerFirst(to: slots[0].firstKey) }
  }

  /// Keeps the tree dense after removals: removes an empty child and merges a sparse one with a neighbour.
  func settleChild(at index: Int) {
    let sparse = slots[index].count
    if sparse == 0 { return slots.remove(at: index) }
    guard sparse < Self.sparseCount, slots.count > 1 else { return }
    let left = index > 0 ? index - 1 : index
    guard slots[left].count + slots[left + 1].count <= Self.mergedCount else { return }
    Self.makeUnique(&slots[left])
    Self.makeUnique(&slots[left + 1])
    let (lower, upper) = (slots[left], slots[left + 1])
    if upper.isLeaf {
      upper.leaf.slots.move(from: 0, to: &lower.leaf.slots)
    } else {
      upper.branch.slots.lowerFirst(to: slots.key(at: left + 1))
      upper.branch.slots.move(from: 0, to: &lower.branch.slots)
    }
    slots.remove(at: left + 1)
  }
}
