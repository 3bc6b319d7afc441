import NIOCore
import Primitives

/// Blobs as objects of an S3 bucket, below the cache's prefix.
package struct BucketStore: BlobStore {
  private let client: BucketClient
  private let watch: StoreWatch
  package let place: String

  package init(_ client: BucketClient) {
    self.client = client
    place = "\(client.place) at \(client.address.authority)"
    watch = StoreWatch(place: place) { await client.probe() }
  }

  private func key(_ name: String) -> Bytes { Bytes(client.place.prefix + name) }

  package func read(_ name: String) throws(BlobStoreFailure) -> (any BlobReader)? {
    let key = key(name)
    return try perform { try await $0.get(key) }.flatMap(RemoteBlobs.reader)
  }

  package func size(_ name: String) throws(BlobStoreFailure) -> Int64? {
    let key = key(name)
    return try perform { try await $0.head(key) }?.sizeBytes
  }

  package func remove(_ name: String) throws(BlobStoreFailure) -> Bool {
    let key = key(name)
    return try perform { client in
      guard let object = try await client.head(key) else { return false }
      return [.deleted, .hidden].contains(try await client.delete([object])[key])
    }
  }

  package func write(_ name: String, bytes: Int64) throws(BlobStoreFailure) -> any BlobWriter {
    let key = key(name)
    return try RemoteBlobs.writer(bytes: bytes) { body throws(BlobStoreFailure) in
      try perform { try await $0.put(key, Array(body.readableBytesView)) }
    }
  }

  private func perform<Value: Sendable>(
    _ body: @escaping @Sendable (BucketClient) async throws -> Value
  ) throws(BlobStoreFailure) -> Value {
    try watch.perform({ [client] in try await body(client) }, isOutage: { ($0 as? BucketFailure)?.isTemporary == true })
  }
}
