extension Profile {
  static let yarn = Profile(
    name: "Yarn", triedWith: "1.22, 4.13",
    places: [
      "$YARN_CACHE_FOLDER", "$XDG_CACHE_HOME/yarn", "$YARN_GLOBAL_FOLDER", "~/.yarn", "$XDG_DATA_HOME/yarn/berry",
    ],
    placeSettings: [
      PlaceSetting(files: ["~/.yarnrc"], key: "cache-folder"),
      PlaceSetting(files: ["~/.yarnrc.yml"], key: "globalFolder"),
    ],
    manifests: ["package.json"],
    summary: "a package of the global cache; a Plug'n'Play project then needs `yarn install`",
    holds: .downloads,
    layouts: [
      // Yarn 1 opens a package's `.yarn-metadata.json`, and trusts the files beside it.
      Layout(signs: [["v6/.tmp"], ["=yarn", "v6"]], units: [Unit(parts: ["v6/npm-{package}/"])]),
      // A project's own `.yarn/cache` has none of these signs. It may be under version control.
      Layout(signs: [["metadata/npm", "cache"], ["=berry", "cache"]], units: yarnUnits(in: "")),
      Layout(signs: [["=.yarn", "berry"]], units: yarnUnits(in: "berry/")),
    ])

  private static func yarnUnits(in prefix: String) -> [Unit] {
    [
      Unit(parts: ["\(prefix)cache/{package}-npm-{version}.zip"]),
      // Yarn patches some packages by itself, such as TypeScript, and makes the copy again from the original.
      Unit(parts: ["\(prefix)cache/{package}-patch-{hash}.zip"], since: .v05),
      Unit(parts: ["\(prefix)metadata/npm/{package**}.json"]),
    ]
  }
}
