import Primitives

/// The current records of some keys at one moment: found in the index, but not read yet.
///
/// Reading may wait for the engine's disk. It needs neither the keyspace nor the lock that guards it. While this value
/// lives, a write duplicates nothing, as it does while there is a copy of the keyspace.
package struct LocatedRecords: Sendable {
  fileprivate enum Place: Sendable {
    case absent
    case recent(StoredVersion)
    case archived(ordinal: UInt64)
  }

  fileprivate var places: [Place] = []
  fileprivate let archive: (any VersionArchive)?

  package var count: Int { places.count }

  /// The record of the key at this place; nil if it does not exist. Read it once: each access reads it again.
  package subscript(place: Int) -> KeyRecord? {
    switch places[place] {
    case .absent: return nil
    case .recent(let version): return version.record
    case .archived(let ordinal):
      guard let archive else { preconditionFailure("version \(ordinal) is neither in memory nor in an archive") }
      return archive.version(at: ordinal).record
    }
  }
}

extension Keyspace {
  /// Finds the current records of these keys, in their order.
  package func locate(_ keys: ArraySlice<Bytes>) -> LocatedRecords {
    var located = LocatedRecords(archive: log.archive)
    located.places.reserveCapacity(keys.count)
    var prefetched = keys.startIndex
    for place in keys.indices {
      if place == prefetched { prefetched = index.prefetch(place..<keys.endIndex) { keys[$0] } }
      if let ordinal = latest(of: keys[place])?.ordinal {
        located.places.append(log.isRecent(ordinal) ? .recent(log[ordinal]) : .archived(ordinal: ordinal))
      } else {
        located.places.append(.absent)
      }
    }
    return located
  }

  /// Whether each key exists and was last changed at its revision. Reads no record.
  /// - Parameter revisions: has the indices of the whole array of which `keys` is a slice.
  package func areUnchanged(_ keys: ArraySlice<Bytes>, at revisions: [Int64]) -> Bool {
    var prefetched = keys.startIndex
    for place in keys.indices {
      if place == prefetched { prefetched = index.prefetch(place..<keys.endIndex) { keys[$0] } }
      if modRevision(of: keys[place]) != revisions[place] { return false }
    }
    return true
  }

  /// The revision of the key's last change; nil if the key does not exist. Reads no record.
  package func modRevision(of key: Bytes) -> Int64? { latest(of: key)?.main }

  private func latest(of key: Bytes) -> VersionReference? { index.head(of: key)?.version }
}
