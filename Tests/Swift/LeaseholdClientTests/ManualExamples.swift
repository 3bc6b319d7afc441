// The blocks of docs/swift-server.md. `test_swift_page` compares them.

import Foundation
import LeaseholdClient

actor MemoryStore: BlobStore {
  private var blobs: [String: (bytes: [UInt8], written: Date)] = [:]

  func read(_ key: String) -> [UInt8]? { blobs[key]?.bytes }
  func write(_ bytes: [UInt8], to key: String) { blobs[key] = (bytes, .now) }

  func forEachBlob(_ visit: @Sendable (StoredBlob) async throws -> Void) async throws {
    for blob in blobs.keys.compactMap(blob(forKey:)) { try await visit(blob) }
  }

  func blob(forKey key: String) -> StoredBlob? {
    blobs[key].map { StoredBlob(key: key, size: $0.bytes.count, written: $0.written) }
  }

  func deleteBlob(forKey key: String) { blobs[key] = nil }

  func diskSpace() async throws -> DiskSpace? {
    let totalBytes = 1 << 30
    let usedBytes = blobs.values.reduce(0) { $0 + $1.bytes.count }
    return DiskSpace(freeBytes: max(0, totalBytes - usedBytes), totalBytes: totalBytes)
  }
}

struct BlobServer {
  let store = MemoryStore()
  let cache: LeasedCache

  init(at address: SidecarAddress = .socket("/run/leasehold/api.sock")) {
    cache = LeasedCache("blobs", at: address, store: store)
  }

  func get(_ key: String) async -> [UInt8]? {
    guard let bytes = await store.read(key) else { return nil }
    cache.hit(key)
    return bytes
  }

  func put(_ key: String, _ bytes: [UInt8], needing refs: [String] = []) async throws {
    try await cache.upload(key, refs: refs) { await store.write(bytes, to: key) }
  }

  func delete(_ key: String) async {
    await store.deleteBlob(forKey: key)
    cache.deleted(key)
  }
}

func members() throws -> SidecarAddress {
  try .members(
    ["https://10.0.0.1:7379", "https://10.0.0.2:7379", "https://10.0.0.3:7379"],
    authoritiesFile: "cluster/client/ca.crt",
    credentials: .certificate(file: "cluster/client/client.crt", keyFile: "cluster/client/client.key"))
}

func mayDeploy(_ pipelines: PipelineClient, build: @escaping @Sendable () async throws -> Void) async throws -> Bool {
  try await pipelines.run("build-812") { try await build() }
  let answer = try await pipelines.confirm("deploy-812", pipeline: "build-812", timeout: .seconds(1_800))
  return answer.outcome == .approved
}
