/// The files of ccache, sccache, Gradle and Bazel's disk cache that are not blobs: settings, statistics, locks, and files
/// that are being written.
package enum ProgramFiles {
  /// These folders count only in the root.
  package static let folders = ["tmp/", "lock/", "gc/"]
  private static let configurations = ["CACHEDIR.TAG", "ccache.conf", "gc.properties"].map { Array($0.utf8) }

  /// A walk asks this for every file, so it allocates nothing and shares nothing with other threads.
  package static func contains(_ path: FolderPath) -> Bool {
    path.withUnsafeBufferPointer { path in
      var (name, dot) = (path.count, path.count)
      // Most names are long digests.
      let raw = UnsafeRawBufferPointer(path)
      while name >= 8, !hasDotOrSlash(raw.loadUnaligned(fromByteOffset: name - 8, as: UInt64.self)) { name -= 8 }
      while name > 0, case let byte = path[name - 1], byte != UInt8(ascii: "/") {
        name -= 1
        if byte == UInt8(ascii: ".") { dot = name }
      }
      @inline(__always) func has(_ text: StaticString, at start: Int) -> Bool {
        start >= 0 && start + text.utf8CodeUnitCount <= path.count
          && (0..<text.utf8CodeUnitCount).allSatisfy { path[start + $0] == text.utf8Start[$0] }
      }
      @inline(__always) func ends(_ text: StaticString) -> Bool { has(text, at: path.count - text.utf8CodeUnitCount) }
      @inline(__always) func isNamed(_ text: StaticString) -> Bool {
        path.count - name == text.utf8CodeUnitCount && ends(text)
      }
      if has("tmp/", at: 0) || has("lock/", at: 0) || has("gc/", at: 0) || has("lost+found/", at: 0)
        || has("stats", at: name)
      {
        return true
      }
      guard dot < path.count else { return false }
      if isNamed("CACHEDIR.TAG") || isNamed("ccache.conf") || isNamed("gc.properties") || isNamed("cache.properties") {
        return true
      }
      if isNamed(".sccache_check") || isNamed(".cleaned") || has("tmp.", at: name) || has(".sccachetmp", at: name)
        || has(".nfs", at: name)
      {
        return true
      }
      return ends(".lock") || ends(".alive") || ends(".tmp") || ends(".part") || ends(".failed")
        || (dot..<path.count).contains { has(".tmp.", at: $0) }
    }
  }

  /// Tests eight bytes at once. A dot differs from a slash only in its last bit, so both become a zero byte.
  private static func hasDotOrSlash(_ bytes: UInt64) -> Bool {
    let ones: UInt64 = 0x0101_0101_0101_0101
    let rest = (bytes | ones) ^ (ones &* UInt64(UInt8(ascii: "/")))
    return (rest &- ones) & ~rest & (ones << 7) != 0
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
