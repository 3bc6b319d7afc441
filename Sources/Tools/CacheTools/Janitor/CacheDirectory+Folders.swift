import Glibc

extension CacheDirectory {
  /// Creates the folders on the way to a file that are missing, with the rights of the cache's directory. Follows no
  /// links. Ends at the first folder that cannot be made. Opening the file then fails with the reason.
  func makeFolders(for components: [[UInt8]]) {
    var status = stat()
    guard fstat(root, &status) == 0 else { return }
    var folder = root
    defer { if folder != root { close(folder) } }
    for component in components.dropLast() {
      let next = withName(component) { name in
        // Sandboxes refuse the set-group-ID bit here, and a folder inherits it anyway.
        let isNew = mkdirat(folder, name, status.st_mode & 0o777) == 0
        let next = openat(folder, name, isNew ? Self.directoryFlags : Self.passingFlags)
        if isNew, next >= 0 { giveRights(of: status, to: next) }
        return next
      }
      guard next >= 0 else { return }
      if folder != root { close(folder) }
      folder = next
    }
  }

  /// The umask may have taken the group's right to write. If this is not permitted, the file is restored all the same.
  private func giveRights(of model: stat, to folder: Int32) {
    var status = stat()
    if geteuid() == 0 { fchown(folder, model.st_uid, model.st_gid) }
    guard fstat(folder, &status) == 0, status.st_mode & 0o777 != model.st_mode & 0o777 else { return }
    fchmod(folder, model.st_mode & 0o7777)
  }
}
