import Primitives

/// A set of any number of keys in fixed memory. It may claim a key that was never inserted, but it forgets none.
package struct KeyFilter: Sendable {
  private let wordCount: Int
  /// Empty until the first key comes.
  private var words: [UInt64] = []

  package init(bytes: Int) { wordCount = bytes / MemoryLayout<UInt64>.size }

  var isEmpty: Bool { words.isEmpty }

  package mutating func insert(_ key: Bytes) {
    if isEmpty { words = Array(repeating: 0, count: wordCount) }
    let place = place(of: key)
    words[place.word] |= place.bit
  }

  package func mayContain(_ key: Bytes) -> Bool {
    guard !isEmpty else { return false }
    let place = place(of: key)
    return words[place.word] & place.bit != 0
  }

  package mutating func removeAll() { words = [] }

  private func place(of key: Bytes) -> (word: Int, bit: UInt64) {
    var hash = WordHash(seed: 0)
    key.array.withUnsafeBytes { hash.mix($0) }
    let (word, bit) = hash.value.quotientAndRemainder(dividingBy: UInt64(UInt64.bitWidth))
    return (Int(word % UInt64(wordCount)), 1 << bit)
  }
}
