import FolderCore
import Primitives
import SystemCalls

/// Finds out which entries the running jobs of CI runners need, at one moment. An ordinary user cannot see the processes of
/// a container, so the runners' own files count too.
struct JobProbe {
  /// GitHub ends a job after five days. An older mark is left from a job that was killed.
  static let maxJobMilliseconds = 5 * FileTimes.dayMilliseconds
  /// GitHub's default limit of a job. It stands for the start of a job that has left no record.
  private static let usualJobMilliseconds: Int64 = 6 * 3_600_000
  /// What follows the path of a workspace in the path of a mark. GitLab's runner has its mark during a job, and Jenkins during
  /// a step.
  private static let markSuffixes = [".tmp/gitlab_runner_env", "@tmp/durable-*"]

  private let root: FolderRoot
  private let rootPath: String
  private let processes: [JobProcess]
  /// The entries that a container mounts, or that are within their hold. Few questions need them.
  private let findBusyPaths: () -> [FolderPath]
  private lazy var busyPaths = findBusyPaths()
  private let holdMilliseconds: Int64
  private let now: Int64
  private let staleBefore: Int64
  /// By work folder.
  private var gitHubJobs: [FolderPath: GitHubJob] = [:]

  init(
    in root: FolderRoot, processes: [JobProcess], busyPaths: @escaping () -> [FolderPath], holdMilliseconds: Int64,
    at now: Int64
  ) {
    self.root = root
    self.processes = processes
    findBusyPaths = busyPaths
    self.holdMilliseconds = holdMilliseconds
    self.now = now
    rootPath = resolvedPath(root.path)
    staleBefore = now - Self.maxJobMilliseconds
  }

  mutating func isNeeded(_ entry: FolderEntry, lastUse: Int64) -> Bool {
    isNamedByProcess(entry) || hasMark(entry.path) || isNeededByGitHub(entry.path, lastUse: lastUse)
  }

  private func absolute(_ path: FolderPath) -> String {
    if path.elementsEqual("..".utf8) { return resolvedPath("\(rootPath)/..") }
    return path.isEmpty ? rootPath : "\(rootPath)/\(path.pathText)"
  }

  /// A job's own caches lie in its workspace, so only a runner's entries count as parts of that.
  private func isNamedByProcess(_ entry: FolderEntry) -> Bool {
    let folder = absolute(entry.path)
    let isOfRunner = entry.membership?.isOfRunner == true
    return processes.contains { process in
      let holdsNamedFolder = (process.workspaces + process.toolFolders).contains { $0.path(below: folder) != nil }
      let liesInWorkspace = process.workspaces.contains { folder.path(below: $0) != nil }
      return holdsNamedFolder || isOfRunner && liesInWorkspace
    }
  }

  private func hasMark(_ workspace: FolderPath) -> Bool {
    Self.markSuffixes.contains { suffix in
      let mark = workspace + suffix.utf8
      let marks = root.paths(matching: FolderPath(mark.lastName), in: mark.parentPath)
      return marks.compactMap(root.writtenAt).contains { $0 >= staleBefore }
    }
  }

  // MARK: GitHub Actions

  private mutating func isNeededByGitHub(_ path: FolderPath, lastUse: Int64) -> Bool {
    guard let shared = sharedPlace(of: path) else { return isGitHubWorkspace(path) }
    let job = gitHubJob(in: shared.work)
    guard isRunning(job) || hasBusyWorkspace(in: shared.work) else { return false }
    let isTool = shared.names[0] == GitHubJob.toolsName && shared.names.count > 1
    guard isTool else { return true }
    let begunAt = job.start?.milliseconds ?? now - Self.usualJobMilliseconds
    return lastUse >= begunAt || job.mentions(tool: FolderPath(names: Array(shared.names.dropFirst())))
  }

  /// With the user's unit, the entry may also be the checkout in the workspace.
  private mutating func isGitHubWorkspace(_ path: FolderPath) -> Bool {
    for workspace in [path, path.parentPath] where !workspace.isEmpty {
      let job = gitHubJob(in: workspace.parentPath)
      if isRunning(job), job.start?.workspace.elementsEqual(workspace.lastName) == true { return true }
    }
    return false
  }

  /// The work folder of an entry that jobs share, and the entry's names below that folder. Nil for any other entry.
  private func sharedPlace(of path: FolderPath) -> (work: FolderPath, names: [FolderPath])? {
    let names = path.names
    if let index = names.firstIndex(where: GitHubJob.sharedNames.contains) {
      return (FolderPath(names: Array(names[..<index])), Array(names[index...]))
    }
    let rootName = FolderPath(FolderPath(rootPath.utf8).lastName)
    let isRootOfDownloads = rootName == GitHubJob.toolsName || rootName == GitHubJob.actionsName
    return isRootOfDownloads ? (FolderPath("..".utf8), [rootName] + names) : nil
  }

  private mutating func gitHubJob(in work: FolderPath) -> GitHubJob {
    let job = gitHubJobs[work] ?? GitHubJob(inWorkFolder: work, of: root, staleBefore: staleBefore)
    gitHubJobs[work] = job
    return job
  }

  /// A job downloads its actions before its first step.
  private func isRunning(_ job: GitHubJob) -> Bool {
    job.hasSteps || job.start.map { now - $0.milliseconds < holdMilliseconds } == true
  }

  private mutating func hasBusyWorkspace(in work: FolderPath) -> Bool {
    let folder = absolute(work)
    let entries = busyPaths
    let busy = entries.map(absolute) + processes.flatMap { $0.workspaces + [$0.workingFolder] }
    return busy.contains { path in
      guard let first = path.path(below: folder)?.split(separator: "/").first else { return false }
      return !GitHubJob.sharedNames.contains(FolderPath(first.utf8))
    }
  }
}
