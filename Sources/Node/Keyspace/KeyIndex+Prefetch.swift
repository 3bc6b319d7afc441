import CPrefetch
import Primitives

// A change of a key waits for memory several times: for the leaf, then for its heads, for the key's entry, and for the key
// and its history. The next key is in another leaf, so a batch of changes would wait as often for each key. Here each of
// these steps is done for all keys before the next one, and the processor loads their memory at the same time.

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
    var leaf: Unmanaged<IndexNode>
    var index = 0
  }

  /// A wrong guess costs only time.
  fileprivate func prefetch(_ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>) {
    let height = height
    withUnsafeTemporaryAllocation(of: Guess.self, capacity: keys.count) { guesses in
      for number in keys.indices {
        let leaf = likelyLeaf(for: keys[number], height: height)
        guesses.initializeElement(at: number, to: Guess(leaf: leaf))
        leasehold_prefetch(leaf.toOpaque(), IndexNode.leafBytes)
      }
      for number in keys.indices { guesses[number].leaf._withUnsafeGuaranteedRef { $0.leaf.slots.prefetchHeads() } }
      for number in keys.indices {
        guesses[number].index = guesses[number].leaf._withUnsafeGuaranteedRef {
          $0.leaf.slots.prefetchEntry(of: keys[number])
        }
      }
      for number in keys.indices {
        let index = guesses[number].index
        guesses[number].leaf._withUnsafeGuaranteedRef { node in
          guard index < node.leaf.slots.count else { return }
          prefetchArray(at: node.leaf.slots.keyAddress(at: index))
          prefetchArray(at: node.leaf.slots.item(at: index).pointee.olderAddress)
        }
      }
    }
  }

  private func likelyLeaf(for key: UnsafeRawBufferPointer, height: Int) -> Unmanaged<IndexNode> {
    var node = Unmanaged.passUnretained(root)
    // To ask a leaf whether it is one would mean to wait for it.
    for _ in 0..<height {
      node = node._withUnsafeGuaranteedRef { node in
        .passUnretained(node.branch.slots[node.branch.slots.likelyIndex(notAbove: key)])
      }
    }
    return node
  }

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

/// Loads the head of an array, which contains the number of references to it, and the first elements.
private func prefetchArray(at elements: UnsafeRawPointer?) {
  let (headBytes, loadedBytes) = (32, 64)
  if let elements { leasehold_prefetch(elements - headBytes, loadedBytes) }
}
