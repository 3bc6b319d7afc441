import FolderCore
import Glibc
import ToolProfiles

/// Empty files in the trash, whose names record something about the folder.
extension Trash {
  /// Says that this folder is only a mount point. The disk hides the mark, so the next wait finds it again.
  static let bareMark = "bare-mount-point"

  static func hasBareMark(in root: FolderRoot) -> Bool {
    (try? root.status(path.appending(name: bareMark.utf8))) != nil
  }

  /// If this fails, as on a full disk, the next scan tries again.
  package func mark(isBare: Bool) {
    guard hasFolder, isBare != has(Self.bareMark) else { return }
    if isBare { addMark(Self.bareMark) } else { removeMark(Self.bareMark) }
  }

  /// On a full disk this may fail. The copy in the data directory then stands in, and the next start tries again.
  func mark(with release: Release) { addMark(ReleaseMark.namePrefix + release.text) }

  private func addMark(_ name: String) {
    guard let folder else { return }
    let file = openat(folder, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard file >= 0 else { return }
    root.shareWithWriters(file, ownerMode: S_IRUSR | S_IWUSR)
    close(file)
  }
}
