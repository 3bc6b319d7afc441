import FolderCore
import Glibc
import SystemCalls

/// Looks at the packages in one `node_modules`.
struct NodeModules {
  let root: FolderRoot
  let folder: FolderPath

  /// A package that is also in the `node_modules` of an enclosing project. Without this copy, Node would silently load that
  /// one, which is usually another version.
  var hidingPackage: FolderPath? {
    let project = FolderPath(resolvedPath(root.shown(folder)).utf8).parentPath.pathText
    let outer = Workspace.projects(above: project, manifests: ["package.json"]).map { "\($0)/node_modules" }
    let existing = outer.filter { access($0, F_OK) == 0 }
    guard !existing.isEmpty else { return nil }
    return packages.first { name in existing.contains { access("\($0)/\(name.pathText)", F_OK) == 0 } }
  }

  /// A package that the installer's list lacks. A link holds nothing, and a file that names no package is not such a list.
  func unlistedPackage(in list: String, before: String, after: String) -> FolderPath? {
    guard let text = root.record(at: folder.appending(name: list.utf8)) else { return nil }
    let listed = Self.names(in: text, before: Array(before.utf8), after: Array(after.utf8))
    guard !listed.isEmpty else { return nil }
    return packages.first { name in
      let path = folder.appending(name: name)
      guard !listed.contains(name), let status = try? root.status(path) else { return false }
      return status.isFile || status.isFolder && !root.names(in: path).isEmpty
    }
  }

  /// Names such as `left-pad` and `@types/node`, in order. Hidden names are those of tools.
  private var packages: [FolderPath] {
    let all = visibleNames(in: folder).flatMap { name in
      let isScope = name.first == UInt8(ascii: "@")
      return isScope ? visibleNames(in: folder.appending(name: name)).map(name.appending) : [name]
    }
    return all.sorted { $0.lexicographicallyPrecedes($1) }
  }

  private func visibleNames(in folder: FolderPath) -> [FolderPath] {
    root.names(in: folder).filter { $0.first != UInt8(ascii: ".") }
  }

  /// Each name has a line of its own. Its first letter may be the `@` of a scope.
  private static func names(in text: [UInt8], before: [UInt8], after: [UInt8]) -> Set<FolderPath> {
    var names: Set<FolderPath> = []
    for line in text.split(separator: UInt8(ascii: "\n")) {
      let start = line.drop { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "-") }
      guard start.starts(with: before) else { continue }
      let rest = start.dropFirst(before.count)
      if let end = rest.dropFirst().firstRange(of: after) { names.insert(FolderPath(rest[..<end.lowerBound])) }
    }
    return names
  }
}
