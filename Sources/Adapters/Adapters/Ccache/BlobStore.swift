/// A place for ccache's blobs. A call may block: each connection has a thread of its own.
package protocol BlobStore: Sendable {
  /// The place, for ccache's log.
  var place: String { get }

  /// Nil if there is no such blob.
  func read(_ name: String) throws(BlobStoreFailure) -> (any BlobReader)?
  /// Begins to store a blob of this size, over an older one if there is one.
  func write(_ name: String, bytes: Int64) throws(BlobStoreFailure) -> any BlobWriter
  /// The blob's size; nil if there is no such blob.
  func size(_ name: String) throws(BlobStoreFailure) -> Int64?
  /// Returns false if there was no such blob.
  func remove(_ name: String) throws(BlobStoreFailure) -> Bool
}

/// A blob that is being read. Must be closed.
package protocol BlobReader {
  var bytes: Int64 { get }
  /// Reads the next part, at least one byte unless the blob ends, and returns its length.
  mutating func read(into buffer: UnsafeMutableRawBufferPointer) throws(BlobStoreFailure) -> Int
  mutating func close()
}

/// A blob that is being stored. Nobody sees it before `finish`. Exactly one of `finish` and `cancel` must be called.
package protocol BlobWriter {
  mutating func write(_ bytes: UnsafeRawBufferPointer) throws(BlobStoreFailure)
  /// If this fails, nothing is stored.
  mutating func finish() throws(BlobStoreFailure)
  mutating func cancel()
}

/// Why a store cannot carry out a call: a single line.
package struct BlobStoreFailure: Error, Hashable, Sendable, CustomStringConvertible {
  package var description: String

  package init(_ description: String) { self.description = description }
}

/// Takes the place of a store that could not be set up. ccache gets the reason as the answer to each request, and
/// compiles without this cache. If the helper ended instead, each compilation would wait ten seconds for it.
package struct UnusableStore: BlobStore {
  private let reason: BlobStoreFailure

  package init(_ reason: String) { self.reason = BlobStoreFailure(reason) }

  package var place: String { "not usable: \(reason)" }
  package func read(_ name: String) throws(BlobStoreFailure) -> (any BlobReader)? { throw reason }
  package func write(_ name: String, bytes: Int64) throws(BlobStoreFailure) -> any BlobWriter { throw reason }
  package func size(_ name: String) throws(BlobStoreFailure) -> Int64? { throw reason }
  package func remove(_ name: String) throws(BlobStoreFailure) -> Bool { throw reason }
}
