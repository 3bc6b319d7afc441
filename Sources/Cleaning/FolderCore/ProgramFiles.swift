/// The files of ccache, sccache, Gradle and Bazel's disk cache that are not blobs: settings, statistics, locks, and files
/// that are being written.
package enum ProgramFiles {
  /// These folders count only in the root.
  package static let folders = ["tmp/", "lock/", "gc/"]
  private static let folderPrefixes = bytes(folders + ["lost+found/"])
  private static let configurations = bytes(["CACHEDIR.TAG", "ccache.conf", "gc.properties"])
  private static let names = configurations + bytes(["cache.properties", ".sccache_check", ".cleaned"])
  private static let prefixes = bytes(["stats", "tmp.", ".sccachetmp", ".nfs"])
  private static let suffixes = bytes([".lock", ".alive", ".tmp", ".part", ".failed"])

  private static func bytes(_ texts: [String]) -> [[UInt8]] { texts.map { Array($0.utf8) } }

  package static func contains(_ path: FolderPath) -> Bool {
    let name = path.lastName
    if folderPrefixes.contains(where: { path.starts(with: $0) }) || prefixes.contains(where: { name.starts(with: $0) })
    {
      return true
    }
    guard let dot = name.firstIndex(of: UInt8(ascii: ".")) else { return false }
    return names.contains { $0[...] == name } || suffixes.contains { $0[...] == name.suffix($0.count) }
      || name.indices[dot...].contains { name[$0...].starts(with: ".tmp.".utf8) }
  }

  /// Whether the file stays even if it was reported or included. NFS renames a deleted file that is still open.
  static func isEssential(_ path: FolderPath) -> Bool {
    let name = path.lastName
    if configurations.contains(where: { $0[...] == name }) || name.starts(with: ".nfs".utf8) { return true }
    // ccache keeps statistics in the cache's directory and in folders with a name of one hex digit.
    return name.elementsEqual("stats".utf8)
      && path.names.dropLast().allSatisfy { $0.count == 1 && Character(UnicodeScalar($0[0])).isHexDigit }
  }
}
