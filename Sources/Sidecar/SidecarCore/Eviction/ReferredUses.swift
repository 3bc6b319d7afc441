import Primitives
import References

/// The last use of each entry through the entries that need it, directly or through others. It keeps only hashes of the keys.
package struct ReferredUses: Sendable {
  private var referrers: [(key: Int, idleMilliseconds: Int64)] = []
  private var refs: [Int: [Int]] = [:]
  private var idleMilliseconds: [Int: Int64] = [:]

  package init() {}

  package mutating func add(_ entry: AgedEntry) {
    guard !entry.record.refs.isEmpty else { return }
    refs[entry.key.hashValue] = entry.record.refs.map(\.hashValue)
    // A carrier is registered when its action is read, which is not a use.
    if !CarriedReferences.isCarrier(entry.key) { referrers.append((entry.key.hashValue, entry.idleMilliseconds)) }
  }

  /// Call it once, after all entries have been added.
  package mutating func finish() {
    for referrer in referrers.sorted(by: { $0.idleMilliseconds < $1.idleMilliseconds }) {
      var open = refs.removeValue(forKey: referrer.key) ?? []
      while let key = open.popLast() {
        guard idleMilliseconds[key] == nil else { continue }
        // A referrer goes before the entries that it needs, because their eviction would take their other referrers along.
        idleMilliseconds[key] = max(0, referrer.idleMilliseconds - 1)
        open += refs.removeValue(forKey: key) ?? []
      }
    }
    referrers = []
  }

  /// Nil if no entry needs this one.
  package func idleMilliseconds(of key: Bytes) -> Int64? {
    idleMilliseconds.isEmpty ? nil : idleMilliseconds[key.hashValue]
  }
}
