/// Constants that only the storage engine needs.
enum EngineLimits {
  /// Address space for the map: the maximum size of the file, not memory. Halved, down to the minimum, while the system
  /// refuses it (`ulimit -v`).
  static let mapBytes = 1 << 40
  static let minimumMapBytes = 1 << 30
  /// Concurrent read transactions of all archives together; 64 bytes each in the lock file.
  static let maxReaders: UInt32 = 4_096
  /// Read transactions of one archive: this many threads can read it without waiting for each other.
  static let archiveLanes = 4
  /// The longest key that LMDB accepts (a constant of its build; every build has at least this one).
  static let maxKeyBytes = 511
  /// References after which a run is full (see `RunMap`): about 150 MB of pages with digests as keys.
  static let runLength = 1 << 20
  /// Approximate bytes that a walk over versions reads before it releases its lane.
  static let walkBytes = 1 << 20
  /// Approximate bytes that defragmentation writes in one transaction. LMDB keeps that much memory afterwards.
  static let copyTransactionBytes = 4 << 20
  /// Free space on the disk above which an I/O error does not count as lack of space (see `Environment.isOutOfSpace`).
  static let spaceProbeBytes = 128 << 20
}
