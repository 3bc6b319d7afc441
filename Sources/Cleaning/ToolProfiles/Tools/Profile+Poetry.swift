extension Profile {
  static let poetry = Profile(
    name: "Poetry", triedWith: "1.8, 2.5",
    places: ["$POETRY_CACHE_DIR", "$XDG_CACHE_HOME/pypoetry", "$POETRY_VIRTUALENVS_PATH"],
    placeSettings: [
      PlaceSetting(
        files: ["$POETRY_CONFIG_DIR/config.toml", "$XDG_CONFIG_HOME/pypoetry/config.toml"], key: "cache-dir")
    ],
    manifests: ["pyproject.toml"],
    summary: "a download with the wheels built from it; a package's metadata; an environment without sources in `src`",
    holds: .downloads,
    layouts: [
      // The folders with `auth.toml` and with Poetry's own installation have the same name, and none of the units.
      Layout(
        signs: [["=pypoetry"], ["cache/repositories", "artifacts"], ["cache/repositories", "virtualenvs"]],
        units: [
          // Poetry drops a line of `envs.toml` whose environment has gone.
          managedEnvironment(at: "virtualenvs/{name}/"),
          Unit(parts: ["artifacts/{first:2}/{second:2}/{third:2}/{rest:58}/"]),
          // Poetry 2.4 has replaced `_http` with `_http_`. Headers without their body would count as an empty answer.
          Unit(parts: ["\(poetryAnswer("_http_"))", "\(poetryAnswer("_http_")).body"]),
          Unit(parts: ["\(poetryAnswer("_http"))"]),
          Unit(parts: ["cache/repositories/{source}/{first:2}/{folders**}/{hash:64}"]),
        ])
    ])

  private static func poetryAnswer(_ folder: String) -> String {
    "cache/repositories/{source}/\(folder)/{folders**}/{hash:56}"
  }

  /// A virtual environment that a tool makes again if it has gone. Each start of its Python opens `pyvenv.cfg`.
  static func managedEnvironment(at path: PathPattern) -> Unit {
    Unit(parts: [path], marker: "pyvenv.cfg", keeps: [managedEnvironmentKeep])
  }

  /// Anything else in an environment may be somebody's work, such as the editable packages in `src`.
  static let managedEnvironmentKeep = Unit.Keep.ifOtherThan([
    "pyvenv.cfg", "bin", "lib", "lib64", "include", "share", "etc", "man", ".gitignore", ".lock", "CACHEDIR.TAG",
    ".project", ".pipenv-redirect", "pipenv-proper-names.txt",
  ])
}
