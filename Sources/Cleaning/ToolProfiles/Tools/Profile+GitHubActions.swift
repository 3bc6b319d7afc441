extension Profile {
  /// The runner empties `_temp` itself. It trusts an action that has its file `.completed`, and a tool that has its `.complete`.
  static let gitHubActions = Profile(
    name: "GitHub Actions", triedWith: "not run",
    summary: "a runner's workspace; an action; a version of a tool in its tool cache; a log in `_diag`", since: .v06,
    layouts: [
      Layout(
        signs: [
          // Azure's agent has a `_work` with `_temp` and `_tool` too.
          ["_PipelineMapping"], ["_temp", "_actions"], ["_actions", "_tool"], ["=_work", "../.runner"],
        ],
        units: gitHubUnits(in: ""), runner: RunnerFolder()),
      // The folder of the runner's program. Its work folder may have any name.
      Layout(
        signs: [[".runner", "_work"], [".runner", "config.sh"], ["config.sh", "bin/Runner.Listener"]],
        units: gitHubLeftovers + gitHubUnits(in: "_work/") + gitHubUnits(in: "{work}/", marker: "../_temp"),
        runner: RunnerFolder()),
      Layout(
        signs: ["../_PipelineMapping", "../_actions", "../../.runner", "!../_temp"].map { ["=_tool", $0] } + [
          ["=hostedtoolcache"]
        ],
        units: [gitHubTool(in: "")], runner: RunnerFolder(fittingDepth: 2)),
      Layout(signs: [["=_actions", "../_temp"]], units: [gitHubAction(in: "")], runner: RunnerFolder()),
      // The program itself. After an update, these names end in a version.
      Layout(signs: [["=bin*", "../.runner"], ["=externals*", "../.runner"]]),
    ])

  /// The runner keeps the logs open that it still writes.
  private static let gitHubLeftovers = [
    Unit(parts: ["_diag/Worker_{time}.log"], since: .v07),
    Unit(parts: ["_diag/Runner_{time}-utc.log"], since: .v07),
    Unit(parts: ["bin.{version}/"], keeps: [.always("it is a version of the runner's program")]),
    Unit(parts: ["externals.{version}/"], keeps: [.always("it is a version of the runner's program")]),
  ]

  /// `marker` tells a work folder of an unknown name from the other folders.
  private static func gitHubUnits(in work: String, marker: String? = nil) -> [Unit] {
    let workspace = Unit(
      parts: ["\(work){repository}/"], marker: marker, signs: ["{name}"], jobPart: .workspace,
      since: .v06, holdsClones: true)
    let update = Unit(parts: ["\(work)_update/"], keeps: [.always("the runner updates itself from it")])
    return [update, workspace, gitHubAction(in: "\(work)_actions/"), gitHubTool(in: "\(work)_tool/")]
  }

  private static func gitHubAction(in folder: String) -> Unit {
    let path = "\(folder){owner}/{action}/{ref}"
    return Unit(
      parts: ["\(path).completed", "\(path)/"], key: "\(path)", jobPart: .download, since: .v06,
      holdsClones: true)
  }

  /// A watch notices the usual marks at once, and any other at its next rescan.
  private static func gitHubTool(in folder: String) -> Unit {
    Unit(
      parts: ["\(folder){tool}/{version}/"], signs: ["x64.complete", "arm64.complete", "*.complete"],
      jobPart: .download, since: .v06, holdsClones: true)
  }
}
