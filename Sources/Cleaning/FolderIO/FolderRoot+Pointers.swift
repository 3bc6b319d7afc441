import FolderCore
import Glibc
import SystemCalls
import TextFormats
import ToolProfiles

/// Finds the small files by which a tool refers to its units.
extension FolderRoot {
  private static let maxPointerBytes = 1 << 20
  /// The beginning of a digest is enough: so many letters of Base64, or half as many again in hex.
  private static let digestLetters = 16

  /// What the pointers to this entry have in common.
  static func token(of key: FolderPath, for pointers: Unit.Pointers) -> [UInt8] {
    guard case .digests(_, _, let names) = pointers else { return Array(key.lastName) }
    return Array(key.names.suffix(names).joined().prefix(digestLetters * 3 / 2))
  }

  /// All pointers in a tool's folder, by their tokens.
  func find(_ pointers: Unit.Pointers, in tool: ToolFolder) throws(SystemError) -> [[UInt8]: [FolderPath]] {
    var (found, open): ([[UInt8]: [FolderPath]], [FolderPath]) = ([:], [tool.path])
    while let path = open.popLast() {
      do throws(SystemError) {
        if try status(path).isFolder {
          guard path == tool.path || pointers.pattern.leads(through: tool.inner(path)) else { continue }
          let listing = try list(path)
          while let name = try listing.next() { open.append(path.appending(name: name.nameBytes)) }
        } else if pointers.pattern.matches(tool.inner(path)), let (token, paths) = try read(path, pointers) {
          found[token, default: []] += paths
        }
      } catch { if !error.isAbsence { throw error } }
    }
    return found
  }

  private func read(_ path: FolderPath, _ pointers: Unit.Pointers) throws(SystemError) -> ([UInt8], [FolderPath])? {
    switch pointers {
    case .besideLinks(_, let suffixes):
      var target = [CChar](repeating: 0, count: Int(PATH_MAX))
      guard case let count = readlinkat(descriptor, path.cString, &target, Int(PATH_MAX)), count > 0 else { return nil }
      return (
        Array(target[..<count].map { UInt8(truncatingIfNeeded: $0) }.lastName), suffixes.map { path + $0.utf8 } + [path]
      )
    case .digests(_, let prefix, _):
      let content = try head(of: path, maxBytes: Self.maxPointerBytes)
      guard let start = content.ranges(of: Array(prefix.utf8)).last?.upperBound,
        let digest = Base64.bytes(of: Array(content[start...].prefix(Self.digestLetters)).pathText[...])
      else { return nil }
      return (digest.array.flatMap { Array((($0 < 16 ? "0" : "") + String($0, radix: 16)).utf8) }, [path])
    }
  }
}
