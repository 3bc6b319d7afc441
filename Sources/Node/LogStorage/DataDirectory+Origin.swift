import CLinux
import Glibc

// `member/ORIGIN` tells the directory that a member has written from a copy of it. The file contains the number and the
// creation time of its own inode, which no copy has. Each start writes a new one, so that a copy is also recognized
// when it is written over the existing files. Any other content means that the data is not confirmed.
//
// Releases up to 5c15c3d8 ignore the file, and their directories have none.

extension DataDirectory {
  package var originPath: String { "\(memberPath)/ORIGIN" }

  /// Whether the directory is a copy, or was marked as unconfirmed.
  package func isUnconfirmed() throws(StorageError) -> Bool {
    guard let text = try Self.readFile(originPath) else { return false }
    do throws(DiskFailure) { return try text != Self.inodeText(of: originPath) } catch { throw .io(error) }
  }

  /// Records that the directory may lack data that its member has acknowledged.
  package func markUnconfirmed() throws(StorageError) { try Self.replaceFile(originPath, with: "unconfirmed\n") }

  /// Records that these files have everything that their member has acknowledged.
  package func markConfirmed() throws(StorageError) { try Self.replaceFile(originPath, content: Self.inodeText) }

  private static func inodeText(of path: String) throws(DiskFailure) -> String {
    var (inode, createdNanoseconds): (UInt64, UInt64) = (0, 0)
    if leasehold_file_birth(path, &inode, &createdNanoseconds) != 0 {
      // Some sandboxes forbid statx.
      var status = stat()
      guard stat(path, &status) == 0 else { throw DiskFailure(operation: "examine", path: path, code: errno) }
      inode = UInt64(status.st_ino)
    }
    return "inode \(inode)\ncreated \(createdNanoseconds)\n"
  }
}
