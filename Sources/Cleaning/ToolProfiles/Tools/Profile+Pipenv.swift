extension Profile {
  static let pipenv = Profile(
    name: "pipenv", triedWith: "2023.12, 2026.20",
    places: ["$WORKON_HOME", "$XDG_DATA_HOME/virtualenvs", "$PIPENV_CACHE_DIR", "$XDG_CACHE_HOME/pipenv"],
    manifests: ["Pipfile"], summary: "a whole environment, unless it has sources in `src`; a download, as with pip",
    holds: .downloads,
    layouts: [
      // `.project` names the project. pipenv's own place is a hidden folder, but has no installed programs.
      Layout(
        signs: [
          [".project", "pyvenv.cfg", "../=virtualenvs"], [".project", "pyvenv.cfg", "src", "../=.virtualenvs"],
        ],
        whole: pipenvEnvironment()),
      Layout(
        signs: [[".project", "pyvenv.cfg", "src"], [".project", "pyvenv.cfg", "../Pipfile"]],
        whole: pipenvEnvironment(keeps: [.ifInstalled], sources: [.sign("../Pipfile"), .pathIn(".project", after: "")])),
      // pipenv downloads through its own copy of pip.
      Layout(signs: [["=pipenv", "http*"], ["=pipenv", "wheels"]], units: pip.layouts[0].units),
    ])

  /// virtualenvwrapper writes a `.project` too, and its hooks may hold the user's settings.
  private static func pipenvEnvironment(keeps: [Unit.Keep] = [], sources: [Unit.Source] = []) -> Unit {
    let hooks = ["preactivate", "postactivate", "predeactivate", "postdeactivate", "get_env_details"]
    return Unit(
      keeps: [managedEnvironmentKeep] + hooks.map { .ifScriptHasCommands("bin/\($0)") } + keeps, sources: sources,
      interpreters: ["python", "pypy"], since: .v05)
  }
}
