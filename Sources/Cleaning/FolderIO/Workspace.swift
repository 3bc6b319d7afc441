import FolderCore
import Glibc

/// Finds the projects that a project is a member of. All paths are absolute, and have no links.
enum Workspace {
  /// The folders above a project, up to one that many projects share, such as a home.
  static func folders(above project: String) -> [String] {
    let above = sequence(first: FolderPath(project.utf8).parentPath, next: \.parentPath).prefix { !$0.isEmpty }
    return Array(above.map(\.pathText).prefix { !RootGuard.isSharedPlace($0) })
  }

  /// The folders above a project that have one of these files, the innermost first.
  static func projects(above project: String, manifests: [String]) -> [String] {
    folders(above: project).filter { folder in manifests.contains { access("\(folder)/\($0)", F_OK) == 0 } }
  }
}
