extension Profile {
  static let hatch = Profile(
    name: "hatch", triedWith: "1.9, 1.18", places: ["$HATCH_DATA_DIR", "$XDG_DATA_HOME/hatch"],
    placeSettings: [PlaceSetting(files: ["$HATCH_CONFIG", "$XDG_CONFIG_HOME/hatch/config.toml"], key: "data")],
    manifests: ["pyproject.toml", "hatch.toml"], summary: "an environment; installed Pythons stay",
    ownCleaner: "`hatch python remove`",
    layouts: [
      // hatch resets its note of an environment's dependencies in `env/.metadata` when it makes the environment again.
      // Environments link to the interpreters in `pythons` and `env/virtual/.pythons`, which have no `pyvenv.cfg`.
      Layout(
        signs: [["env/.metadata"], ["env/.internal"], ["=hatch", "env/virtual"], ["=hatch", "pythons"]],
        units: [
          managedEnvironment(at: "env/virtual/.scripts/{id}/"),
          managedEnvironment(at: "env/virtual/{project}/{id}/{name}/"),
          managedEnvironment(at: "env/.internal/{path**}/"),
        ])
    ])
}
