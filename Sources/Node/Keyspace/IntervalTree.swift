import Primitives

/// A non-empty range of keys, from `start` up to but not including `end`.
struct Interval: Hashable {
  /// The upper bound of an interval. Every bound is below `unbounded`.
  enum End: Hashable, Comparable {
    case below(Bytes)
    case unbounded

    func isAbove(_ key: Bytes) -> Bool {
      switch self {
      case .below(let end): key < end
      case .unbounded: true
      }
    }
  }

  let start: Bytes
  let end: End

  /// Nil for an empty range.
  init?(_ range: KeyRange) {
    switch range {
    case .single(let key):
      (start, end) = (key, .below(key.successor))
    case .halfOpen(let start, let end):
      guard start < end else { return nil }
      (self.start, self.end) = (start, .below(end))
    case .from(let start):
      (self.start, end) = (start, .unbounded)
    }
  }

  /// The order of the tree: by start, then by end.
  static func precedes(_ left: Interval, _ right: Interval) -> Bool {
    let order = left.start.compare(right.start)
    return order != 0 ? order < 0 : left.end < right.end
  }
}

/// The watchers whose range contains a key. The same ones watch every key between two bounds, so that a run of
/// neighbours needs one search.
package struct RangeMatch: Sendable {
  package fileprivate(set) var watchers: [UInt64] = []
  private var start = Bytes()
  private var end: Interval.End

  /// Holds for no key.
  package init() { self.init(end: .below(Bytes())) }
  fileprivate init(end: Interval.End) { self.end = end }

  /// Whether this key has the same watchers.
  package func holds(for key: Bytes) -> Bool { end.isAbove(key) && start <= key }

  fileprivate mutating func begin(at bound: Bytes) { start = max(start, bound) }
  fileprivate mutating func end(at bound: Interval.End) { end = min(end, bound) }
}

/// Distinct intervals with the watchers of each, searched by a key that they contain.
///
/// A treap over the intervals' starts (a search tree that random priorities keep balanced), in one flat array. Every
/// node knows the largest end in its subtree, so that a search skips subtrees that end too early.
struct IntervalTree: Sendable {
  private struct Node {
    var interval: Interval
    var watchers: [UInt64]
    var priority: UInt64
    var furthestEnd: Interval.End
    var left: Int?
    var right: Int?
  }

  private var nodes: [Node] = []
  private var freeNodes: [Int] = []
  private var root: Int?
  private var priorities = SeededGenerator(seed: 0x1ea5_e401)

  func forEachMatch(_ key: Bytes, _ body: (UInt64) -> Void) { visit(root, key, body) }

  private func visit(_ index: Int?, _ key: Bytes, _ body: (UInt64) -> Void) {
    guard let index, nodes[index].furthestEnd.isAbove(key) else { return }
    visit(nodes[index].left, key, body)
    guard nodes[index].interval.start <= key else { return }
    if nodes[index].interval.end.isAbove(key) {
      for watcher in nodes[index].watchers { body(watcher) }
    }
    visit(nodes[index].right, key, body)
  }

  func match(_ key: Bytes) -> RangeMatch {
    var match = RangeMatch(end: .unbounded)
    search(root, key, &match)
    return match
  }

  private func search(_ index: Int?, _ key: Bytes, _ match: inout RangeMatch) {
    guard let index else { return }
    if case .below(let end) = nodes[index].furthestEnd, end <= key { return match.begin(at: end) }
    search(nodes[index].left, key, &match)
    let interval = nodes[index].interval
    // The intervals on the right start no earlier.
    guard interval.start <= key else { return match.end(at: .below(interval.start)) }
    if case .below(let end) = interval.end, end <= key {
      match.begin(at: end)
    } else {
      match.begin(at: interval.start)
      match.end(at: interval.end)
      match.watchers += nodes[index].watchers
    }
    search(nodes[index].right, key, &match)
  }

  mutating func insert(_ watcher: UInt64, _ interval: Interval) {
    if let index = find(interval) {
      nodes[index].watchers.append(watcher)
      return
    }
    let node = Node(
      interval: interval, watchers: [watcher], priority: priorities.next(), furthestEnd: interval.end, left: nil,
      right: nil)
    let index: Int
    if let free = freeNodes.popLast() {
      index = free
      nodes[index] = node
    } else {
      index = nodes.count
      nodes.append(node)
    }
    root = insert(index, under: root)
  }

  mutating func remove(_ watcher: UInt64, _ interval: Interval) {
    guard let index = find(interval) else { return }
    nodes[index].watchers.removeAll { $0 == watcher }
    guard nodes[index].watchers.isEmpty else { return }
    root = detach(interval, under: root)
    freeNodes.append(index)
  }

  private func find(_ interval: Interval) -> Int? {
    var next = root
    while let index = next {
      if nodes[index].interval == interval { return index }
      next = Interval.precedes(interval, nodes[index].interval) ? nodes[index].left : nodes[index].right
    }
    return nil
  }

  /// Inserts the node `new` into the subtree `index`. Returns the subtree's new root.
  private mutating func insert(_ new: Int, under index: Int?) -> Int {
    guard let index else { return new }
    if nodes[new].priority > nodes[index].priority {
      (nodes[new].left, nodes[new].right) = split(index, before: nodes[new].interval)
      updateFurthestEnd(new)
      return new
    }
    if Interval.precedes(nodes[new].interval, nodes[index].interval) {
      nodes[index].left = insert(new, under: nodes[index].left)
    } else {
      nodes[index].right = insert(new, under: nodes[index].right)
    }
    updateFurthestEnd(index)
    return index
  }

  /// Removes the node of `interval` from the subtree `index`. Returns the subtree's new root.
  private mutating func detach(_ interval: Interval, under index: Int?) -> Int? {
    guard let index else { return nil }
    if nodes[index].interval == interval { return join(nodes[index].left, nodes[index].right) }
    if Interval.precedes(interval, nodes[index].interval) {
      nodes[index].left = detach(interval, under: nodes[index].left)
    } else {
      nodes[index].right = detach(interval, under: nodes[index].right)
    }
    updateFurthestEnd(index)
    return index
  }

  /// Splits a subtree into the nodes that precede `interval` and the rest.
  private mutating func split(_ index: Int?, before interval: Interval) -> (lower: Int?, upper: Int?) {
    guard let index else { return (nil, nil) }
    if Interval.precedes(nodes[index].interval, interval) {
      let (lower, upper) = split(nodes[index].right, before: interval)
      nodes[index].right = lower
      updateFurthestEnd(index)
      return (index, upper)
    }
    let (lower, upper) = split(nodes[index].left, before: interval)
    nodes[index].left = upper
    updateFurthestEnd(index)
    return (lower, index)
  }

  /// Joins two subtrees. All of `lower` precedes `upper`.
  private mutating func join(_ lower: Int?, _ upper: Int?) -> Int? {
    guard let lower else { return upper }
    guard let upper else { return lower }
    if nodes[lower].priority > nodes[upper].priority {
      nodes[lower].right = join(nodes[lower].right, upper)
      updateFurthestEnd(lower)
      return lower
    }
    nodes[upper].left = join(lower, nodes[upper].left)
    updateFurthestEnd(upper)
    return upper
  }

  private mutating func updateFurthestEnd(_ index: Int) {
    var furthest = nodes[index].interval.end
    for child in [nodes[index].left, nodes[index].right] {
      if let child { furthest = max(furthest, nodes[child].furthestEnd) }
    }
    nodes[index].furthestEnd = furthest
  }
}
