import FolderCore
import FolderIO
import Glibc
import HostSupport
import Primitives

extension JanitorLayout {
  /// Nil if the layout has no key for this path. Throws if the key is in the file, and that cannot be read.
  package func key(at path: FolderPath, in root: FolderRoot) throws(SystemError) -> Bytes? {
    if self == .plain { return path.count <= Limits.maxCacheKeyBytes ? Bytes(path) : nil }
    let head = needsFileHeads ? try root.head(of: path, maxBytes: Self.headBytes) : []
    return key(of: path.names) { head }
  }

  func path(of key: Bytes) throws(Refusal) -> FolderPath {
    self == .plain && Self.isOrdinary(key.array) ? key.array : FolderPath(names: try components(of: key))
  }

  /// Whether a path is valid for certain: no name in it is empty, too long or begins with a dot. A scan asks this for every
  /// entry, and the full check allocates each name.
  private static func isOrdinary(_ path: FolderPath) -> Bool {
    var last = slash
    for byte in path {
      if byte == 0 || last == slash && (byte == slash || byte == UInt8(ascii: ".")) { return false }
      last = byte
    }
    return last != slash && path.count <= NAME_MAX
  }
}
