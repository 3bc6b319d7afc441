extension Profile {
  static let dotNet = Profile(
    name: "dotnet", triedWith: "8.0, 10.0",
    summary: "all of `obj`; in `bin`, the assemblies that the build has put there for one configuration and framework",
    layouts: [
      // With `UseArtifactsOutput`, this folder is `artifacts/obj/PROJECT`, and only the record of the restore names the project.
      Layout(
        signs: [["project.assets.json", "project.nuget.cache"]],
        whole: Unit(
          keeps: [.ifOtherThan(dotNetIntermediates)],
          sources: [.sign("../*proj"), .pathIn("project.nuget.cache", after: #""projectFilePath": ""#)],
          since: .v05)),
      dotNetBin(
        signs: ["Debug", "Release"].flatMap {
          [["=bin", "\($0)/net*/*.deps.json"], ["=bin", "\($0)/net*/linux-*/*.deps.json"]]
        },
        outputs: ["Debug", "Release"].flatMap { ["\($0)/net{framework}", "\($0)/net{framework}/linux-{machine}"] },
        source: "../*proj"),
      dotNetBin(
        signs: [["=bin", "../=artifacts", "*/*/*.deps.json"]], outputs: ["{project}/{configuration}"],
        source: "../../Directory.Build.props"),
    ])

  private static let dotNetIntermediates = [
    "project.assets.json", "project.nuget.cache", "*.nuget.dgspec.json", "*.nuget.g.props", "*.nuget.g.targets",
    "Debug", "Release", "debug", "debug_*", "release", "release_*", "*/*/*.FileListAbsolute.txt", "*/Debug",
    "*/Release", "staticwebassets.pack.sentinel", "*.EntityFrameworkCore.targets", "project.packagespec.json",
    "rider.project.*",
  ]

  /// The next build copies its own assemblies again, but not a plugin that somebody has put beside them.
  private static func dotNetBin(signs: [[String]], outputs: [String], source: String) -> Layout {
    let units = outputs.map {
      Unit(parts: ["\($0)/*.dll", "\($0)/*.pdb", "\($0)/runtimes/"], key: "\($0)/assemblies", since: .v05)
    }
    let keep = Unit.Keep.always(
      "programs keep their data and settings in bin, so only the build's assemblies are deleted")
    let whole = Unit(keeps: [keep], sources: [.sign(source)], since: .v05)
    return Layout(signs: signs, units: units, whole: whole, record: .dotNetOutputs)
  }
}
