import Foundation
import LeaseholdClient

/// A store whose calls can be delayed, or made to fail.
struct HinderedStore: BlobStore {
  let store: MemoryStore
  var beforeLook: @Sendable (String) async throws -> Void = { _ in }
  var beforeDeletion: @Sendable (String) async throws -> Void = { _ in }
  var disk: @Sendable () async throws -> DiskSpace? = { nil }
  /// Makes a blob older than it is.
  var ageSeconds: @Sendable (String) -> Double = { _ in 0 }

  func forEachBlob(_ visit: @Sendable (StoredBlob) async throws -> Void) async throws {
    try await store.forEachBlob { try await visit(aged($0)) }
  }

  func blob(forKey key: String) async throws -> StoredBlob? {
    try await beforeLook(key)
    return await store.blob(forKey: key).map(aged)
  }

  func deleteBlob(forKey key: String) async throws {
    try await beforeDeletion(key)
    await store.deleteBlob(forKey: key)
  }

  func diskSpace() async throws -> DiskSpace? { try await disk() }

  private func aged(_ blob: StoredBlob) -> StoredBlob {
    StoredBlob(key: blob.key, size: blob.size, written: blob.written - ageSeconds(blob.key))
  }
}

/// Holds up calls until it is opened. Like a blocked thread, it ignores a cancellation.
actor Gate {
  private(set) var arrivals: [String] = []
  /// Nil when it is open.
  private var waiting: [CheckedContinuation<Void, Never>]? = []

  func pass(_ name: String) async {
    arrivals.append(name)
    if waiting != nil { await withCheckedContinuation { waiting?.append($0) } }
  }

  func open() {
    for continuation in waiting.take() ?? [] { continuation.resume() }
  }
}
