import FoundationEssentials
import LeaseholdClient

/// A store with the delays of a bucket.
actor SlowStore: BlobStore {
  private static let lookMilliseconds = 40
  private static let deletionMilliseconds = 60
  private static let blobBytes = 4_096

  private let written = Date.now
  private var keys: Set<String>

  init(count: Int) { keys = Set((0..<count).map(String.init)) }

  func forEachBlob(_ visit: @Sendable (StoredBlob) async throws -> Void) async throws {
    for key in keys { try await visit(StoredBlob(key: key, size: Self.blobBytes, written: written)) }
  }

  func blob(forKey key: String) async throws -> StoredBlob? {
    try await Task.sleep(for: .milliseconds(Self.lookMilliseconds))
    return keys.contains(key) ? StoredBlob(key: key, size: Self.blobBytes, written: written) : nil
  }

  func deleteBlob(forKey key: String) async throws {
    try await Task.sleep(for: .milliseconds(Self.deletionMilliseconds))
    keys.remove(key)
  }
}
