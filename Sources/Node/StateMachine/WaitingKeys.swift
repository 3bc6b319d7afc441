import Keyspace
import Primitives

/// Keys on their way to their leases, by blocks of neighbouring leases.
///
/// A key's bytes are in the cache of the processor that has read it. Counting one more reference would fetch them, so keys
/// are moved here and never copied.
struct WaitingKeys: Sendable {
  private static let placesPerBlock = 512

  /// The places of the first block, then those of the second one and so on. A free place has no key.
  private var places: [KeyspaceLoader.Attachment]
  /// The number of waiting keys of each block.
  private var counts: [Int]

  init(blockCount: Int = 0) {
    places = Array(repeating: KeyspaceLoader.Attachment(), count: blockCount * Self.placesPerBlock)
    counts = Array(repeating: 0, count: blockCount)
  }

  var blockCount: Int { counts.count }

  /// Takes keys out of the array, from `next` on, until all places of one block are taken. Returns this block, which must
  /// be emptied next; nil after the last key.
  /// - Parameter blocks: the block of each key.
  mutating func take(
    _ keys: inout [KeyspaceLoader.Attachment], for blocks: [Int], from next: inout Int
  ) -> Int? {
    keys.withUnsafeMutableBufferPointer { keys in
      places.withUnsafeMutableBufferPointer { places in
        counts.withUnsafeMutableBufferPointer { counts in
          while next < keys.count {
            let block = blocks[next]
            swap(&places[block * Self.placesPerBlock + counts[block]], &keys[next])
            next += 1
            counts[block] += 1
            if counts[block] == Self.placesPerBlock { return block }
          }
          return nil
        }
      }
    }
  }

  /// The leases of a block's keys.
  func leases(in block: Int) -> [LeaseID] {
    places.withUnsafeBufferPointer { Self.leases(of: UnsafeBufferPointer(rebasing: $0[takenPlaces(of: block)])) }
  }

  static func leases(of keys: UnsafeBufferPointer<KeyspaceLoader.Attachment>) -> [LeaseID] {
    keys.indices.map { keys[$0].lease }
  }

  /// - Parameter body: must take all keys out of the buffer.
  mutating func empty(_ block: Int, _ body: (UnsafeMutableBufferPointer<KeyspaceLoader.Attachment>) -> Void) {
    let taken = takenPlaces(of: block)
    places.withUnsafeMutableBufferPointer { body(UnsafeMutableBufferPointer(rebasing: $0[taken])) }
    counts[block] = 0
  }

  private func takenPlaces(of block: Int) -> Range<Int> {
    let first = block * Self.placesPerBlock
    return first..<first + counts[block]
  }
}
