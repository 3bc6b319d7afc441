/// What to do about an error that the disk has caused, and that no change of rights would mend.
package enum DiskRemedy {
  /// `reason` is the system's text for the error. Nil for any other error.
  package static func text(for reason: String) -> String? {
    switch reason {
    // EIO in two C libraries, and what ext4 and XFS answer for damaged structures and wrong checksums.
    case "Input/output error", "I/O error", "Structure needs cleaning", "Bad message":
      "the disk or its file system is failing: see `dmesg`, and repair or replace it"
    case "Read-only file system":
      "mount the disk for writing; `dmesg` shows whether errors have made it read-only"
    default: nil
    }
  }
}
