import Keyspace
import Primitives
import Synchronization

/// The keys below the sidecar's prefix that it has passed over, because it cannot read their values. `doctor` names them.
package final class ForeignValues: Sendable {
  private static let maxKeys = 20

  private let revisions = Mutex<[Bytes: Int64]>([:])

  func note(_ stored: KeyRecord) {
    revisions.withLock { revisions in
      if revisions.count < Self.maxKeys || revisions[stored.key] != nil { revisions[stored.key] = stored.modRevision }
    }
  }

  /// Forgets the keys that have been deleted or written since.
  package func keys(in store: any SidecarStore) async throws(SidecarStoreError) -> [Bytes] {
    let known = revisions.withLock { $0.sorted { $0.key < $1.key } }
    if known.isEmpty { return [] }
    let records = try await store.get(known.map(\.key))
    return revisions.withLock { revisions in
      for (one, record) in zip(known, records) where record?.modRevision != one.value { revisions[one.key] = nil }
      return revisions.keys.sorted()
    }
  }
}
