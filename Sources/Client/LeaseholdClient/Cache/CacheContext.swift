import LeaseholdClientCore
import Primitives

/// What the tasks of a `LeasedCache` share.
struct CacheContext: Sendable {
  private static let storeSeconds = 60

  let state = SharedState(CacheState())
  let calls: CacheCalls
  let store: any BlobStore
  let problems: ProblemLog

  /// Calls the store, and cancels a call that hangs. An error is logged as "the store cannot `action`".
  func askStore<Value: Sendable>(
    to action: String, _ key: Bytes = Bytes(), _ call: @escaping @Sendable (_ key: String) async throws -> Value
  ) async throws -> Value {
    let text = String(decoding: key.array, as: UTF8.self)
    do {
      return try await cancelling(after: .seconds(Self.storeSeconds)) { try await call(text) }
    } catch {
      let reason = error is CancellationError ? "no answer within \(Self.storeSeconds) s" : "\(error)"
      let subject = key.isEmpty ? "" : "\(text.debugDescription): "
      if !Task.isCancelled { problems.note("the store cannot \(action)", reason: subject + reason) }
      throw error
    }
  }

  func blob(_ key: Bytes) async throws -> StoredBlob? {
    try await askStore(to: "look at a blob", key) { try await store.blob(forKey: $0) }
  }
}
