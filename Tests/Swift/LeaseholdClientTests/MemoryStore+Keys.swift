import LeaseholdClient
import Synchronization

extension MemoryStore {
  /// The keys of all blobs, sorted.
  func keys() async throws -> [String] {
    let keys = Mutex<[String]>([])
    try await forEachBlob { blob in keys.withLock { $0.append(blob.key) } }
    return keys.withLock { $0.sorted() }
  }
}
