import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Checks the format version of the sidecar's keys, and raises it to the present one.
final class FormatKeeper: Sendable {
  private let context: SidecarContext
  private let isPresent = Atomic(false)

  init(context: SidecarContext) { self.context = context }

  /// Refuses a later format. Must be called before anything is written.
  func open() async throws(SidecarStoreError) { _ = try await read() }

  /// Must be called before the first request. A full etcd takes no write, so `raise` has to be repeated after the start.
  func begin() async throws(SidecarStoreError) {
    try await context.store.beginEntries()
    do { try await raise() } catch {
      guard case .spaceExceeded = error else { throw error }
    }
  }

  func raise() async throws(SidecarStoreError) {
    let key = context.layout.format
    while !isPresent.load(ordering: .relaxed), let revision = try await read() {
      let raising = Transition(
        comparisons: [.isAt(key, revision: revision)], operations: [.put(PutRequest(key, StoreLayout.formatVersion))])
      if try await context.store.commit([raising])[0].revision != nil { isPresent.store(true, ordering: .relaxed) }
    }
  }

  /// Returns the revision of an earlier format's key, or 0 if that is absent. Nil if the format is the present one.
  private func read() async throws(SidecarStoreError) -> Int64? {
    let stored = try await context.store.get([context.layout.format])[0]
    let version = stored?.value ?? StoreLayout.pairsVersion
    if [StoreLayout.pairsVersion, StoreLayout.singlesVersion].contains(version) { return stored?.modRevision ?? 0 }
    guard version == StoreLayout.formatVersion else {
      throw .refused(
        "what is stored under \(context.layout.prefix) has format version \(version), this program reads up to version "
          + "\(StoreLayout.formatVersion): use the program that wrote it, or a later one")
    }
    isPresent.store(true, ordering: .relaxed)
    return nil
  }
}
