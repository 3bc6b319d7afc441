import FoundationEssentials

/// The place where a cache server keeps its blobs, such as a folder, a database or a bucket.
///
/// ``LeasedCache`` calls it from several tasks at once. A key is any text that some client has reported to Leasehold. It may
/// contain `..`, a leading `/` or a zero byte, so never use it as a path unchecked.
public protocol BlobStore: Sendable {
  /// Calls `visit` for each blob, in any order. Blobs may come and go meanwhile.
  ///
  /// `visit` may wait for the sidecar and for the other methods, so hold no lock that those or your requests need.
  func forEachBlob(_ visit: @Sendable (StoredBlob) async throws -> Void) async throws

  /// Looks at one blob. Returns nil if it is absent, or if this store cannot have such a key.
  ///
  /// Throw if the store cannot tell, for example while its volume is not mounted.
  func blob(forKey key: String) async throws -> StoredBlob?

  /// Deletes a blob that ``blob(forKey:)`` has just found. If this throws, the eviction comes again later.
  ///
  /// Up to 16 deletions of different keys run at once.
  func deleteBlob(forKey key: String) async throws

  /// Measures the disk, so that Leasehold can keep the cache's minimum of free space. It is called about once a second.
  ///
  /// The result type must be optional, or Swift takes the default in place of your method.
  func diskSpace() async throws -> DiskSpace?
}

extension BlobStore {
  /// Returns nil, so that no disk is reported.
  public func diskSpace() async throws -> DiskSpace? { nil }
}

/// What a store knows of one blob.
public struct StoredBlob: Hashable, Sendable {
  /// The key of its entry, of 1 to 1,024 bytes.
  public var key: String
  /// Its size in bytes.
  public var size: Int
  /// When it was last uploaded. A read must not change this time.
  public var written: Date

  /// Describes a blob.
  public init(key: String, size: Int, written: Date) {
    self.key = key
    self.size = size
    self.written = written
  }
}

/// The space on the disk of a store.
public struct DiskSpace: Hashable, Sendable {
  /// The bytes that new blobs can take. A deletion must raise them, so a database adds the free pages in its file.
  public var freeBytes: Int
  /// The size of the disk.
  public var totalBytes: Int

  /// Describes a disk.
  public init(freeBytes: Int, totalBytes: Int) {
    self.freeBytes = freeBytes
    self.totalBytes = totalBytes
  }
}
