import FolderCore
import Glibc
import Primitives
import SystemCalls

/// The packages to which the virtual environments of running programs have symbolic links, as with uv's `link-mode=symlink`.
/// A program may load such a package weeks after its start.
struct LinkedPackages {
  /// One file of each package. The paths have no links.
  private let files: [String]

  init(of programs: [RunningProgram]) {
    let environments = Set(programs.flatMap(\.searchedEnvironments))
    files = ForeignPaths.look(at: Array(environments), with: Self.linkedFiles).flatMap { $0 ?? [] }
  }

  private static func linkedFiles(of environment: String) -> [String] {
    let pythons = paths(in: "\(environment)/lib")
    let descriptions = pythons.flatMap { paths(in: "\($0)/site-packages") }.filter { $0.hasSuffix(".dist-info") }
    let links = descriptions.map { "\($0)/METADATA" }.filter { RunningProgram.target(of: $0) != nil }
    return links.map(resolvedPath)
  }

  /// The path has no links.
  func hasOne(in folder: String) -> Bool { files.contains { $0.path(below: folder) != nil } }

  /// Empty if this is not a folder that can be read.
  private static func paths(in folder: String) -> [String] {
    guard let listing = try? FolderListing(open(folder, FolderRoot.folderFlags)) else { return [] }
    return Array(AnyIterator { (try? listing.next()).map { "\(folder)/\(String(cString: $0))" } })
  }
}
