import Primitives

/// The keys that are being renewed. Each has a small number until its renewal ends, and numbers are used again. The
/// owner can therefore keep what belongs to a renewal in an array.
struct OpenRenewals: Sendable {
  private var keys: [KeyMark] = []
  private var freeNumbers: [Int] = []
  private var index = SlotIndex()

  var count: Int { index.count }

  func number(of key: KeyMark) -> Int? { index.slot(of: key.indexHash) { keys[$0] == key } }

  /// The key must not have a number.
  mutating func open(_ key: KeyMark) -> Int {
    let number = freeNumbers.popLast() ?? keys.count
    if number == keys.count { keys.append(key) } else { keys[number] = key }
    index.insert(number, hash: key.indexHash)
    return number
  }

  /// Returns the number that the key had.
  mutating func close(_ key: KeyMark) -> Int? {
    guard let number = number(of: key) else { return nil }
    index.remove(number, hash: key.indexHash)
    freeNumbers.append(number)
    return number
  }
}
