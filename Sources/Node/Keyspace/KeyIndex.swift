import Primitives

/// The keys in order, each with its history: a B+tree with value semantics, whose nodes are copied on write.
struct KeyIndex: Sendable {
  private(set) var root: IndexNode

  init(root: IndexNode = IndexLeaf()) { self.root = root }

  /// The key as stored in the index (so that versions share one buffer) and its history.
  @inline(__always)
  func find(_ key: Bytes) -> (key: Bytes, history: KeyHistory)? {
    leaf(for: key)._withUnsafeGuaranteedRef { node in
      guard let index = node.leaf.slots.index(of: key) else { return nil }
      return (node.leaf.slots.key(at: index), node.leaf.slots[index])
    }
  }

  /// Nil unless the key exists now. Unlike `find`, it counts no references, which would write to the key's memory.
  @inline(__always)
  func head(of key: Bytes) -> KeyHead? {
    leaf(for: key)._withUnsafeGuaranteedRef { node in
      guard let index = node.leaf.slots.index(of: key) else { return nil }
      let head = node.leaf.slots.item(at: index).pointee.head
      return head.version.isTombstone ? nil : head
    }
  }

  @inline(__always)
  private func leaf(for key: Bytes) -> Unmanaged<IndexNode> {
    // `root` keeps the nodes alive, so the descent needs no reference counting.
    var node = Unmanaged.passUnretained(root)
    while let child = node._withUnsafeGuaranteedRef({ node -> Unmanaged<IndexNode>? in
      node.isLeaf
        ? nil : Unmanaged.passUnretained(node.branch.slots[node.branch.slots.lastIndex(notAbove: key)])
    }) {
      node = child
    }
    return node
  }

  /// The key as stored in the index, and its head before a change.
  typealias Change = (key: Bytes, before: KeyHead?)

  /// Adds a version to `key`'s history. `life` computes the new version's life from the previous one, which is nil for
  /// a key that does not exist.
  mutating func append(_ reference: VersionReference, to key: Bytes, life: (KeyLife?) -> KeyLife) -> Change {
    let leaf = uniqueLeaf(for: key)
    if let (own, history) = leaf._withUnsafeGuaranteedRef({ $0.leaf.slots.find(key) }) {
      let before = history.pointee.head
      history.pointee.append(reference, life(before.version.isTombstone ? nil : before.life))
      return (own, before)
    }
    // The given key lies among other parts of its request. Once these are freed, it would hold their memory: a half more
    // for each key. Copies made here lie side by side.
    let own = Bytes(key.array.withUnsafeBytes { Array($0) })
    insert(own, KeyHistory(reference, life(nil)), in: leaf.takeUnretainedValue().leaf)
    return (own, nil)
  }

  /// The leaf that has `key`, or the one for it. No other index reaches that leaf and the nodes above it.
  private mutating func uniqueLeaf(for key: Bytes) -> Unmanaged<IndexNode> {
    withUnsafeMutablePointer(to: &root) { root in
      // Each node keeps those below alive, so the descent needs no reference counting.
      var place = root
      while true {
        IndexNode.makeUnique(&place.pointee)
        let node = Unmanaged.passUnretained(place.pointee)
        let child = node._withUnsafeGuaranteedRef { node -> UnsafeMutablePointer<IndexNode>? in
          node.isLeaf ? nil : node.branch.slots.item(at: node.branch.slots.lastIndex(notAbove: key))
        }
        guard let child else { return node }
        place = child
      }
    }
  }

  /// - Parameter leaf: the result of `uniqueLeaf`.
  private mutating func insert(_ key: Bytes, _ history: KeyHistory, in leaf: IndexLeaf) {
    guard leaf.slots.isFull else { return leaf.slots.insert(key, history, at: leaf.slots.search(key).index) }
    guard let upper = Self.insertAndSplit(key, history, in: root) else { return }
    var slots = KeySlots<IndexNode>()
    slots.insert(root.firstKey, root, at: 0)
    slots.insert(upper.key, upper.node, at: 1)
    root = IndexBranch(slots)
  }

  /// A node that was split off from another one, and the first key that it takes over.
  private typealias Upper = (key: Bytes, node: IndexNode)

  /// Returns the upper half of `node` when it had to be split. The nodes on the way to the key's leaf must be unique.
  private static func insertAndSplit(_ key: Bytes, _ history: KeyHistory, in node: IndexNode) -> Upper? {
    if node.isLeaf {
      let leaf = node.leaf
      let index = leaf.slots.search(key).index
      guard let slots = leaf.slots.insertOrSplit(key, history, at: index) else { return nil }
      return (slots.key(at: 0), IndexLeaf(slots))
    }
    let branch = node.branch
    let index = branch.slots.lastIndex(notAbove: key)
    guard let upper = insertAndSplit(key, history, in: branch.slots[index]) else { return nil }
    if index == 0 { branch.lowerFirst(below: upper.key) }
    guard let slots = branch.slots.insertOrSplit(upper.key, upper.node, at: index + 1) else { return nil }
    return (slots.key(at: 0), IndexBranch(slots))
  }

  /// Visits the keys of `range` in order until `body` returns false.
  func forEach(in range: KeyRange, _ body: (Bytes, KeyHistory) -> Bool) {
    switch range {
    case .single(let key):
      if let (key, history) = find(key) { _ = body(key, history) }
    case .halfOpen(let start, let end):
      guard start < end else { return }
      _ = Self.visit(root, from: start, below: end, body)
    case .from(let start):
      _ = Self.visit(root, from: start, below: nil, body)
    }
  }

  /// Returns false when the walk is over. `start` and `end` are nil if the whole node is known to lie within that
  /// bound.
  private static func visit(
    _ node: IndexNode, from start: Bytes?, below end: Bytes?, _ body: (Bytes, KeyHistory) -> Bool
  ) -> Bool {
    if node.isLeaf {
      let leaf = node.leaf
      let last = end.map { leaf.slots.search($0).index } ?? leaf.slots.count
      var index = start.map { leaf.slots.search($0).index } ?? 0
      while index < last {
        if !body(leaf.slots.key(at: index), leaf.slots[index]) { return false }
        index += 1
      }
      return true
    }
    let branch = node.branch
    let first = start.map { branch.slots.lastIndex(notAbove: $0) } ?? 0
    let last = end.map { branch.slots.lastIndex(notAbove: $0) } ?? branch.slots.count - 1
    guard first <= last else { return true }
    for index in first...last {
      let startInside = index == first ? start : nil
      let endInside = index == last ? end : nil
      if !visit(branch.slots[index], from: startInside, below: endInside, body) { return false }
    }
    return true
  }

  /// Stores the life of `key`'s latest version, which was unknown.
  mutating func note(_ life: KeyLife, of key: Bytes) { Self.note(life, of: key, in: &root) }

  private static func note(_ life: KeyLife, of key: Bytes, in node: inout IndexNode) {
    IndexNode.makeUnique(&node)
    guard node.isLeaf else {
      let branch = node.branch
      return note(life, of: key, in: &branch.slots[branch.slots.lastIndex(notAbove: key)])
    }
    guard let index = node.leaf.slots.index(of: key) else { preconditionFailure("only a key of the index has a life") }
    node.leaf.slots[index].life = life
  }

  /// Removes the oldest `expendable` versions of `key`, and the key itself if it has no others.
  mutating func forget(_ expendable: Int, of key: Bytes) {
    Self.forget(expendable, of: key, in: &root)
    while !root.isLeaf, root.count == 1 { root = root.branch.slots[0] }
  }

  private static func forget(_ expendable: Int, of key: Bytes, in node: inout IndexNode) {
    IndexNode.makeUnique(&node)
    guard node.isLeaf else {
      let branch = node.branch
      let index = branch.slots.lastIndex(notAbove: key)
      forget(expendable, of: key, in: &branch.slots[index])
      return branch.settleChild(at: index)
    }
    let leaf = node.leaf
    guard let index = leaf.slots.index(of: key) else {
      preconditionFailure("only a key of the index can be forgotten")
    }
    if expendable < leaf.slots[index].count {
      leaf.slots[index].dropFirst(expendable)
    } else {
      leaf.slots.remove(at: index)
    }
  }
}
