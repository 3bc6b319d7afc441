import Glibc

extension statvfs {
  /// The space that an ordinary user may still write to.
  package var freeBytes: Int64 { Int64(f_bavail) * Int64(f_frsize) }
  /// With the blocks that only root may use.
  package var unusedBytes: Int64 { Int64(f_bfree) * Int64(f_frsize) }
  package var totalBytes: Int64 { Int64(f_blocks) * Int64(f_frsize) }
}
