import CFolders
import FolderCore
import Glibc
import Primitives
import SystemCalls

/// Tells the files of an overlay's lower layers from those of its upper layer. Reading a lower file changes none of its times.
enum Overlay: Sendable {
  /// The root's path in the upper layer.
  case upperLayer(String)
  /// The upper layer is out of sight, as in a container. It was made at this time, after the layers of the image.
  case createdAt(milliseconds: Int64)
  /// Any file may be in a lower layer.
  case unknown

  /// `mountInfo` has the words of the mount's line in /proc/self/mountinfo.
  init(mountInfo words: [String], root: String) {
    self = .unknown
    let options = words.last?.split(separator: ",") ?? []
    guard words.count > 4, let option = options.first(where: { $0.hasPrefix("upperdir=") }) else { return }
    let upper = Self.unescaped(option.dropFirst("upperdir=".count))
    let mountedFolder = Self.unescaped(words[3][...])
    let mountPoint = Self.unescaped(words[4][...])
    guard let rootInMount = root.path(below: mountPoint) else { return }
    // A relative path began in the working directory of `mount`, which is often the folder above the mount point.
    let candidates = upper.hasPrefix("/") ? [upper] : ["\(mountPoint)/../\(upper)", upper]
    if let found = candidates.first(where: { Self.haveSameTimes($0 + mountedFolder, mountPoint) }) {
      self = .upperLayer("\(resolvedPath(found + mountedFolder))/\(rootInMount)")
    } else if upper.hasPrefix("/"), mountedFolder == "/", case let birth = leasehold_birth(mountPoint), birth > 0 {
      self = .createdAt(milliseconds: birth)
    }
  }

  func mayBeLower(_ path: FolderPath, _ times: FileTimes) -> Bool {
    switch self {
    case .upperLayer(let root):
      var status = stat()
      return lstat(FolderPath(root.utf8).appending(name: path).cString, &status) != 0
    case .createdAt(let milliseconds): return times.changed < milliseconds
    case .unknown: return true
    }
  }

  /// An overlay shows the attributes of a folder in its upper layer.
  private static func haveSameTimes(_ one: String, _ other: String) -> Bool {
    var first = stat()
    var second = stat()
    guard stat(one, &first) == 0, stat(other, &second) == 0 else { return false }
    return first.st_ctim.tv_sec == second.st_ctim.tv_sec && first.st_ctim.tv_nsec == second.st_ctim.tv_nsec
  }

  /// The kernel writes a space as `\040`.
  private static func unescaped(_ word: Substring) -> String {
    var bytes: [UInt8] = []
    var rest = Array(word.utf8)[...]
    while let byte = rest.popFirst() {
      let escaped = byte == UInt8(ascii: "\\") ? UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8) : nil
      bytes.append(escaped ?? byte)
      if escaped != nil { rest = rest.dropFirst(3) }
    }
    return bytes.pathText
  }
}
