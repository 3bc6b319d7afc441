#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#endif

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
        mkdirat(folder, name, status.st_mode & 0o7777)
        return openat(folder, name, Self.directoryFlags)
      }
      guard next >= 0 else { return }
      if folder != root { close(folder) }
      folder = next
    }
  }
}
