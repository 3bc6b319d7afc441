import Primitives
import Synchronization

/// The entries that one hit renews through references. Each is renewed once, even if references form a ring.
final class RefsWave: Sendable {
  private let seen: Mutex<Set<Bytes>>

  init(_ key: Bytes) { seen = Mutex([key]) }

  func admit(_ keys: [Bytes]) -> [Bytes] {
    seen.withLock { seen in
      keys.filter { seen.count <= Limits.maxRefsRenewedByHit && seen.insert($0).inserted }
    }
  }
}
