import Primitives

/// Settings of a log.
package struct LogOptions: Sendable {
  /// The largest size of a segment's file; a larger batch gets a larger file.
  package var segmentBytes: Int
  package var firstSegmentBytes = Limits.firstWALSegmentBytes
  /// Skips every fsync: a power failure may lose everything or leave a log that cannot be opened. For tests and
  /// temporary clusters.
  package var unsafeNoFsync: Bool
  /// The largest size of a file that the log keeps for the time when its disk is full; 0 for none. See `SegmentSupply`.
  package var reserveBytes = 0
  /// Learns how far the opening is.
  package var progress: OpeningProgress?

  package init(segmentBytes: Int = Limits.walSegmentBytes, unsafeNoFsync: Bool = false) {
    self.segmentBytes = segmentBytes
    self.unsafeNoFsync = unsafeNoFsync
  }

  /// Bytes of one batch. Further requests wait for the next fsync.
  static let maxBatchBytes = 16 * 1024 * 1024
  /// The unit of the page cache.
  static let pageBytes = 4 * 1024
  /// Larger encoding buffers are released after use.
  static let keptBufferBytes = 4 * 1024 * 1024
}
