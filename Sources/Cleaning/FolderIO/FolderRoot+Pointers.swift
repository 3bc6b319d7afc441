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
    var found: [[UInt8]: [FolderPath]] = [:]
    try forEachFile(matching: pointers.pattern, in: tool) { path, _ throws(SystemError) in
      if let (token, paths) = try read(path, pointers) { found[token, default: []] += paths }
    }
    return found
  }

  /// For the token of each file that these lists have, the times of the list that was used last.
  func lastUses(ofFilesListedBy lists: Unit.Pointers, in tool: ToolFolder) throws(SystemError) -> [[UInt8]: FileTimes] {
    guard case .digests(let pattern, let prefix, _) = lists else { return [:] }
    var uses: [[UInt8]: FileTimes] = [:]
    try forEachFile(matching: pattern, in: tool) { path, status throws(SystemError) in
      for token in Self.tokens(in: try head(of: path, maxBytes: status.st_size), after: prefix) {
        uses[token, default: status.times].takeLaterUse(of: status.times, mount.recording)
      }
    }
    return uses
  }

  /// A file that disappears meanwhile is skipped.
  private func forEachFile(
    matching pattern: PathPattern, in tool: ToolFolder, _ body: (FolderPath, stat) throws(SystemError) -> Void
  ) throws(SystemError) {
    var open = [tool.path]
    while let path = open.popLast() {
      do throws(SystemError) {
        let status = try status(path)
        if status.isFolder {
          guard path == tool.path || pattern.leads(through: tool.inner(path)) else { continue }
          let listing = try list(path)
          while let name = try listing.next() { open.append(path.appending(name: name.nameBytes)) }
        } else if pattern.matches(tool.inner(path)) {
          try body(path, status)
        }
      } catch { if !error.isAbsence { throw error } }
    }
  }

  /// The beginnings of the digests after this text, in hex.
  private static func tokens(in content: [UInt8], after prefix: String) -> [[UInt8]] {
    content.ranges(of: Array(prefix.utf8)).compactMap { range in
      let letters = Array(content[range.upperBound...].prefix(digestLetters)).pathText
      return Base64.bytes(of: letters[...])?.array.flatMap {
        Array((($0 < 16 ? "0" : "") + String($0, radix: 16)).utf8)
      }
    }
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
      return Self.tokens(in: content, after: prefix).last.map { ($0, [path]) }
    case .narInfos: preconditionFailure("narinfo files are read as a graph")
    }
  }
}
