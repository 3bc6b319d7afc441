extension Profile {
  /// A workspace is `builds/TOKEN/SLOT/GROUP/PROJECT`, with any number of groups. TOKEN is the first 8 or 9 characters of the
  /// runner's token, and SLOT counts the project's concurrent jobs from 0.
  static let gitLabRunner = Profile(
    name: "GitLab Runner", triedWith: "not run",
    summary: "a workspace in `builds`, with its `.tmp` folder; an archive in `cache`",
    since: .v06,
    layouts: [
      Layout(
        signs: ["????????/0", "?????????/0", "*/0/*/*.tmp", "*/0/*/*/*.tmp"].map { ["=builds", $0] },
        units: (1...3).map(gitLabWorkspace), runner: RunnerFolder(fittingDepth: 4)),
      // The archives of `cache:`. A job that misses one goes on without it.
      Layout(
        signs: ["????????/0", "?????????/0"].map { ["=cache", "../builds/\($0)"] },
        units: [Unit(parts: ["{key**}/cache.zip", "{key**}/metadata.json"])], dropsEmptyFolders: true),
    ])

  private static func gitLabWorkspace(slotDigits: Int) -> Unit {
    let path = "{token}/{slot:\(slotDigits)}/{project**}"
    return Unit(
      parts: ["\(path).tmp/", "\(path)/"], key: "\(path)", signs: ["../{name}.tmp", ".git"], jobPart: .workspace,
      since: .v06, holdsClones: true)
  }
}
