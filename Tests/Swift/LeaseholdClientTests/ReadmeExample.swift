import LeaseholdClient
import ServiceLifecycle

/// The part of Hummingbird's `Application` that the README uses.
protocol ServiceHost {
  mutating func addServices(_ services: any Service...)
}

/// The README's block, so that it is compiled. `test_swift_page` compares it.
func readmeExample(app: inout some ServiceHost, store: MemoryStore, key: String, bytes: [UInt8]) async throws {
  let cache = LeasedCache("blobs", at: .socket("/run/leasehold/api.sock"), store: store)
  app.addServices(cache)  // connects, gives each blob a lease, and deletes what is evicted
  try await cache.upload(key) { await store.write(bytes, to: key) }
  cache.hit(key)  // in a request: never waits, and never throws
}
