import Primitives

/// The refs of the uploads that wait for their report, in bounded memory.
struct UnreportedRefs: Sendable {
  private var freeBytes: Int
  private var refsByKey: [Bytes: [Bytes]] = [:]
  private var referrerCounts: [Bytes: Int] = [:]

  init(maxBytes: Int) { freeBytes = maxBytes }

  func refs(of key: Bytes) -> [Bytes]? { refsByKey[key] }

  func isReferred(_ key: Bytes) -> Bool { referrerCounts[key] != nil }

  /// Returns false if the memory is used up.
  mutating func set(_ refs: [Bytes], of key: Bytes) -> Bool {
    remove(key)
    guard freeBytes > 0 else { return false }
    freeBytes -= Self.bytes(of: refs + [key])
    refsByKey[key] = refs
    for ref in refs { referrerCounts[ref, default: 0] += 1 }
    return true
  }

  mutating func remove(_ key: Bytes) {
    guard let refs = refsByKey.removeValue(forKey: key) else { return }
    freeBytes += Self.bytes(of: refs + [key])
    for ref in refs {
      referrerCounts[ref]? -= 1
      if referrerCounts[ref] == 0 { referrerCounts[ref] = nil }
    }
  }

  private static func bytes(of keys: [Bytes]) -> Int { keys.reduce(0) { $0 + $1.count + UseBacklog.overheadBytes } }
}
