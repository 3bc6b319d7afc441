import FolderCore
import Glibc
import TextFormats

/// Finds out which files a build of .NET has put into `bin`. MSBuild lists them in `obj`, which may have gone first. Then
/// the project's `deps.json` still names most of them.
struct DotNetOutputs {
  /// The folders for one configuration and framework lie up to this deep, in `bin` and in `obj`.
  private static let outputFolders = ["*/*", "*/*/*"]
  private static let dependenciesEnding = ".deps.json"

  let root: FolderRoot
  let bin: FolderPath

  /// The paths below `bin`. A folder `runtimes` is among them if all its files are.
  func paths(readsObj: Bool) -> Set<FolderPath> {
    let listed = readsObj ? listedInObj : []
    var found: Set<FolderPath> = []
    for file in inOutputFolders("*" + Self.dependenciesEnding, of: bin) {
      let folder = inner(file.parentPath)
      let isListed = listed.contains { $0.parentPath == folder }
      let made = isListed ? listed.filter { $0.isAtOrBelow(folder) } : Set(dependencies(in: file).map(folder.appending))
      found.formUnion(made)
      let runtimes = folder.appending(name: "runtimes".utf8)
      if hasOnly(made, in: runtimes) { found.insert(runtimes) }
    }
    return found
  }

  /// A path without `..` where there is one, so that a watch knows its own reads.
  private var project: FolderPath {
    let isBelowRoot = !bin.isEmpty && !bin.lastName.elementsEqual("..".utf8)
    return isBelowRoot ? bin.parentPath : bin.appending(name: "..".utf8)
  }

  private func inner(_ path: FolderPath) -> FolderPath { FolderPath(path.dropFirst(bin.isEmpty ? 0 : bin.count + 1)) }

  private func inOutputFolders(_ name: String, of folder: FolderPath) -> [FolderPath] {
    Self.outputFolders.flatMap { root.paths(matching: FolderPath("\($0)/\(name)".utf8), in: folder) }
  }

  /// The lists have absolute paths, which may be those of a place where the project was before.
  private var listedInObj: Set<FolderPath> {
    let lists = inOutputFolders("*.FileListAbsolute.txt", of: project.appending(name: "obj".utf8))
    let lines = lists.compactMap(root.record).flatMap { $0.split { $0 < UInt8(ascii: " ") } }
    return Set(
      lines.flatMap { line in line.ranges(of: Array("/bin/".utf8)).map { FolderPath(line[$0.upperBound...]) } })
  }

  private func hasOnly(_ files: Set<FolderPath>, in folder: FolderPath) -> Bool {
    guard let listing = try? root.list(bin.appending(name: folder)) else { return false }
    do {
      while let name = try listing.next() {
        let path = folder.appending(name: name.nameBytes)
        guard files.contains(path) || hasOnly(files, in: path) else { return false }
      }
    } catch { return false }
    return true
  }

  /// The paths beside a `deps.json` that the next build writes again. A plugin may have brought such a file along.
  private func dependencies(in file: FolderPath) -> [FolderPath] {
    let name = FolderPath(file.lastName.dropLast(Self.dependenciesEnding.utf8.count)).pathText
    guard isProject(name, of: file), let text = root.record(at: file),
      let json = try? JSONValue(parsing: text, maxBytes: text.count)
    else { return [] }
    // The build of a library names its packages, but does not copy them.
    let isProgram = !root.lacks(file.parentPath.appending(name: "\(name).runtimeconfig.json".utf8))
    let copiedTypes = (isProgram ? ["project", "package", "runtimepack"] : ["project"]).map(JSONValue.text)
    let libraries = Self.members(of: json["targets"]).flatMap { Self.members(of: $0.value) }
    let copied = libraries.filter { json["libraries"]?[$0.name]?["type"].map(copiedTypes.contains) == true }
    return copied.flatMap { library in
      let assemblies = Self.members(of: library.value["runtime"]).map { FolderPath(FolderPath($0.name.utf8).lastName) }
      let isBuilt = json["libraries"]?[library.name]?["type"] == .text("project")
      let symbols = isBuilt ? assemblies.map { FolderPath($0.dropLast("dll".count)) + "pdb".utf8 } : []
      return assemblies + symbols + Self.members(of: library.value["runtimeTargets"]).map { FolderPath($0.name.utf8) }
    }
  }

  /// With `UseArtifactsOutput`, the first folder in `bin` has the project's name.
  private func isProject(_ name: String, of file: FolderPath) -> Bool {
    if inner(file).names.first?.pathText == name { return true }
    return root.paths(matching: FolderPath("*proj".utf8), in: project).contains { path in
      let ending = path.lastIndex(of: UInt8(ascii: ".")) ?? path.endIndex
      let hasName = path.lastName.prefix(max(0, ending - path.nameStart)).elementsEqual(name.utf8)
      return hasName || root.record(at: path)?.contains(Array("<AssemblyName>\(name)<".utf8)) == true
    }
  }

  private static func members(of value: JSONValue?) -> [JSONMember] {
    if case .object(let members) = value { members } else { [] }
  }
}
