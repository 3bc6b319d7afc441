import CPrefetch
import Primitives

// A change of a key waits for memory several times: for a node, then for its heads, for the key's entry, and for what that
// refers to. The next key is in another leaf, so a batch of changes would wait as often for each key. Here each of these
// steps is done for all keys before the next one, and the processor loads their memory at the same time.
//
// That is done for the leaves and the branches right above them. Higher branches are few, and stay in the processor's cache.

extension Keyspace {
  /// Loads the memory that puts of these keys will need into the processor's cache. The keyspace does not change.
  package func prefetch(_ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>) { index.prefetch(keys) }

  /// What so many keys need fits into the processor's nearer caches.
  package static let maxPrefetchedKeys = 64
}

extension KeyIndex {
  /// Loads keys before a loop needs them. The loop calls it when it reaches the end of those that are loaded.
  /// - Parameter places: the loop's remaining places.
  /// - Parameter key: the key at a place. Its bytes must outlive the call.
  /// - Returns: the first place that is left for the next call.
  @inline(__always)
  func prefetch(_ places: Range<Int>, key: (_ place: Int) -> Bytes) -> Int {
    let part = places.prefix(Keyspace.maxPrefetchedKeys)
    // A single key gains nothing.
    guard part.count > 1 else { return part.upperBound }
    withUnsafeTemporaryAllocation(of: UnsafeRawBufferPointer.self, capacity: Keyspace.maxPrefetchedKeys) { keys in
      for place in part {
        keys.initializeElement(at: place - part.lowerBound, to: key(place).array.withUnsafeBytes { $0 })
      }
      prefetch(UnsafeBufferPointer(rebasing: keys[..<part.count]))
    }
    return part.upperBound
  }

  /// The place in which a key probably is. Only heads are compared.
  private struct Guess {
    var node: Unmanaged<IndexNode>
    var index = 0
  }

  private typealias Keys = UnsafeBufferPointer<UnsafeRawBufferPointer>

  /// A wrong guess costs only time.
  fileprivate func prefetch(_ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>) {
    let height = height
    withUnsafeTemporaryAllocation(of: Guess.self, capacity: keys.count) { guesses in
      for number in keys.indices {
        let node = likelyNode(for: keys[number], depth: max(0, height - 1))
        guesses.initializeElement(at: number, to: Guess(node: node))
        leasehold_prefetch(node.toOpaque(), IndexNode.objectBytes)
      }
      if height > 0 { Self.descend(fromBranches: guesses, keys) }
      Self.prefetch(inLeaves: guesses, keys)
    }
  }

  private func likelyNode(for key: UnsafeRawBufferPointer, depth: Int) -> Unmanaged<IndexNode> {
    var node = Unmanaged.passUnretained(root)
    // To ask a node whether it is a leaf would mean to wait for it.
    for _ in 0..<depth {
      node = node._withUnsafeGuaranteedRef { node in
        .passUnretained(node.branch.slots[node.branch.slots.likelyIndex(notAbove: key)])
      }
    }
    return node
  }

  /// Replaces each branch by its child. A search also reads a branch's first key, for the prefix that all share.
  private static func descend(fromBranches guesses: UnsafeMutableBufferPointer<Guess>, _ keys: Keys) {
    for number in keys.indices {
      guesses[number].node._withUnsafeGuaranteedRef { node in
        node.branch.slots.prefetchHeads()
        node.branch.slots.prefetchEntry(at: 0)
      }
    }
    for number in keys.indices {
      guesses[number].index = guesses[number].node._withUnsafeGuaranteedRef { node in
        let index = node.branch.slots.likelyIndex(notAbove: keys[number])
        node.branch.slots.prefetchEntry(at: index)
        prefetchArray(at: node.branch.slots.keyAddress(at: 0))
        return index
      }
    }
    for number in keys.indices {
      let index = guesses[number].index
      guesses[number].node = guesses[number].node._withUnsafeGuaranteedRef { .passUnretained($0.branch.slots[index]) }
      leasehold_prefetch(guesses[number].node.toOpaque(), IndexNode.objectBytes)
    }
  }

  private static func prefetch(inLeaves guesses: UnsafeMutableBufferPointer<Guess>, _ keys: Keys) {
    for number in keys.indices { guesses[number].node._withUnsafeGuaranteedRef { $0.leaf.slots.prefetchHeads() } }
    for number in keys.indices {
      guesses[number].index = guesses[number].node._withUnsafeGuaranteedRef { node in
        let index = node.leaf.slots.likelyIndex(of: keys[number])
        node.leaf.slots.prefetchEntry(at: index)
        return index
      }
    }
    for number in keys.indices {
      let index = guesses[number].index
      guesses[number].node._withUnsafeGuaranteedRef { node in
        guard index < node.leaf.slots.count else { return }
        prefetchArray(at: node.leaf.slots.keyAddress(at: index), bytes: min(keys[number].count, maxPrefetchedKeyBytes))
        prefetchArray(at: node.leaf.slots.item(at: index).pointee.olderAddress)
      }
    }
  }

  /// Enough for a digest behind the prefix of a cache.
  private static var maxPrefetchedKeyBytes: Int { 128 }

  /// The number of branches above each leaf.
  private var height: Int {
    var height = 0
    var node = root
    while !node.isLeaf {
      node = node.branch.slots[0]
      height += 1
    }
    return height
  }
}

/// Loads the head of an array, which contains the number of references to it, and its first elements.
private func prefetchArray(at elements: UnsafeRawPointer?, bytes: Int = 32) {
  let headBytes = 32
  if let elements { leasehold_prefetch(elements - headBytes, headBytes + bytes) }
}
