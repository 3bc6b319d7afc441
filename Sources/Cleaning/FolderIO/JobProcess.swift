/// What a process shows of the CI job that it belongs to. All paths are absolute, and have no links.
struct JobProcess {
  /// The variables in which GitHub Actions, GitLab and Jenkins name a job's workspace.
  private static let workspaceVariables = ["GITHUB_WORKSPACE", "CI_PROJECT_DIR", "WORKSPACE"]

  let workingFolder: String
  private(set) var workspaces: [String] = []
  /// The folders in a job's `PATH`.
  private(set) var toolFolders: [String] = []

  /// Nil if the process has ended, or is closed to this user.
  init?(id: Int32) {
    guard let folder = RunningProgram.target(of: "/proc/\(id)/cwd") else { return nil }
    workingFolder = folder
    let variables = RunningProgram.Variables(of: id)
    workspaces = ForeignPaths.resolved(
      Self.workspaceVariables.compactMap { variables[$0] }.filter { $0.hasPrefix("/") })
    guard !workspaces.isEmpty else { return }
    let searched = (variables["PATH"] ?? "").split(separator: ":").filter { $0.hasPrefix("/") }
    toolFolders = ForeignPaths.resolved(searched.map(String.init))
  }
}
