extension Profile {
  /// A concurrent build gets `JOB@2`, which is a workspace of its own. A folder of jobs has nothing but their workspaces.
  static let jenkins = Profile(
    name: "Jenkins", triedWith: "not run", summary: "a workspace, with its `@tmp` folder", since: .v06,
    layouts: [
      Layout(
        signs: [["../remoting"], ["../remoting.jar"], ["../config.xml", "../jobs"], ["workspaces.txt"], ["*@tmp"]].map {
          ["=workspace"] + $0
        },
        units: [jenkinsWorkspace(in: "")], runner: RunnerFolder(fittingDepth: 1)),
      // The folder of an agent, or of the controller.
      Layout(
        signs: [["remoting", "workspace"], ["remoting.jar", "workspace"], ["config.xml", "jobs", "secrets"]],
        units: [jenkinsWorkspace(in: "workspace/")] + jenkinsLeftovers, runner: RunnerFolder()),
    ])

  private static let jenkinsLeftovers = [
    Unit(parts: ["tools/"], keeps: [.always("Jenkins has installed these tools, and any job may need them")]),
    Unit(parts: ["caches/"], keeps: [.always("Jenkins keeps its clones of repositories there")]),
    Unit(parts: [".m2/"], keeps: [.always("it is the folder of Maven, and not a workspace")]),
  ]

  private static func jenkinsWorkspace(in folder: String) -> Unit {
    let path = "\(folder){job**}"
    return Unit(
      parts: ["\(path)@tmp/", "\(path)/"], key: "\(path)", signs: ["../{name}@tmp", ".git", Layout.anyFile],
      jobPart: .workspace, since: .v06, holdsClones: true)
  }
}
