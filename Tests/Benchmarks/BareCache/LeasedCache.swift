import LeaseholdClient
import ServiceLifecycle

/// Hides the library's type. The other files here are links to Examples/SwiftCache, so this program is that one without leases.
struct LeasedCache: Service {
  init(_ name: String, at address: SidecarAddress, store: any BlobStore, subscriber: String) {}

  func hit(_ key: String) {}

  func upload(_ key: String, write: () async throws -> Void) async throws { try await write() }

  func run() async throws { try await gracefulShutdown() }
}
