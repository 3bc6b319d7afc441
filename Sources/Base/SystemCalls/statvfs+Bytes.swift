import Glibc

/// Some file systems, such as s3fs, claim to have more than 8 EiB. The figures end at `Int64.max`.
extension statvfs {
  /// The space that an ordinary user may still write to.
  package var freeBytes: Int64 { bytes(ofBlocks: f_bavail) }
  /// With the blocks that only root may use.
  package var unusedBytes: Int64 { bytes(ofBlocks: f_bfree) }
  package var totalBytes: Int64 { bytes(ofBlocks: f_blocks) }

  /// At most the size of the disk, if the file system tells one.
  private func bytes(ofBlocks count: fsblkcnt_t) -> Int64 {
    let possibleCount = f_blocks > 0 ? min(count, f_blocks) : count
    return Int64(clamping: UInt128(possibleCount) * UInt128(f_frsize))
  }
}
