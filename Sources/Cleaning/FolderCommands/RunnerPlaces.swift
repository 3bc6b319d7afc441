import CommandSupport
import FolderCore
import FolderIO
import Glibc
import Primitives
import SystemCalls

/// Finds the folders of the CI runners on this machine, and words the command that keeps them clean.
enum RunnerPlaces {
  /// A runner is installed up to two levels below these, or is the user whose home is there.
  private static let parents = ["/home", "/opt", "/srv", "/var/lib"]
  /// The folders of GitLab's and Jenkins' workspaces. The folder above them is often a home, which is never cleaned.
  private static let workspaceNames = ["builds", "workspace"]

  /// The paths have no links. A folder that this user cannot read is left out.
  static func find() -> [String] {
    let homes = (getenv("HOME").map { [resolvedPath(String(cString: $0))] } ?? []) + parents.flatMap(subfolders)
    let found = Set((homes + homes.flatMap(subfolders)).flatMap(existingFolders))
    return found.filter { folder in !found.contains { $0 != folder && folder.path(below: $0) != nil } }.sorted()
  }

  /// What `watch` needs for the runner in this folder; empty if there is none.
  static func existingFolders(ofRunnerIn folder: String) -> [String] {
    let candidates = workspaceNames.map { "\(folder)/\($0)" } + [folder]
    guard let runner = candidates.first(where: { (try? FolderRoot(path: $0))?.runner() != nil }) else { return [] }
    return folders(of: runner).compactMap(realPath)
  }

  /// A folder that the first job will make is made first, with the owner of the folder above it.
  static func command(for runners: [String], engineFlags: [String] = []) -> String {
    let folders = Set(runners.flatMap(folders)).sorted()
    var commands: [[String]] = []
    for folder in folders where realPath(folder) == nil {
      let above = try? FolderRoot(path: FolderPath(folder.utf8).parentPath.pathText).status([])
      let owner = above.map { ["-o", "\($0.st_uid)", "-g", "\($0.st_gid)"] } ?? []
      commands.append(["install", "-d"] + (above?.st_uid == geteuid() ? [] : owner) + [folder])
    }
    commands.append(Remedies.watchWords(forRunners: folders, engineFlags: engineFlags))
    return commands.map { $0.map(\.shellWord).joined(separator: " ") }.joined(separator: " && ")
  }

  /// With those that do not exist yet.
  static func folders(of runner: String) -> [String] {
    let own = resolvedPath(runner)
    let path = FolderPath(runner.utf8)
    if path.lastName.elementsEqual("builds".utf8) { return [own, resolvedPath("\(path.parentPath.pathText)/cache")] }
    guard let root = try? FolderRoot(path: own), let work = root.workFolder() else { return [own] }
    let isRefused = RootGuard.refusal(of: FolderSettings(root: own)) != nil
    if root.reaches(work) { return isRefused ? [work] : [own] }
    // A job can change the runner's settings, and must not get any other folder into root's command.
    let isWorkFolder =
      (try? FolderRoot(path: work)).map { $0.runner() != nil || $0.isEmpty } ?? canMake(work, asOwnerOf: root)
    guard isWorkFolder else { return [own] }
    return isRefused || work.path(below: own) != nil ? [work] : [own, work]
  }

  private static func canMake(_ path: String, asOwnerOf runner: FolderRoot) -> Bool {
    let parents = sequence(first: FolderPath(path.utf8).parentPath, next: \.parentPath).prefix { !$0.isEmpty }
    guard let above = parents.compactMap({ try? FolderRoot(path: $0.pathText).status([]) }).first else { return false }
    let isOwnersFolder = above.st_uid == (try? runner.status([]))?.st_uid
    return isOwnersFolder || above.st_mode & S_IWOTH != 0
  }

  private static func subfolders(of path: String) -> [String] { UsualPlaces.subfolders(of: path).map(\.path) }
}
