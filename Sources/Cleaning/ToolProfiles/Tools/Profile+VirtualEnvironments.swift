extension Profile {
  static let virtualEnvironments = Profile(
    name: "virtual environments", triedWith: "Python 3.11", places: ["$WORKON_HOME", "~/.virtualenvs"],
    // The last two are among virtualenvwrapper's hooks, which lie beside its environments and hold the user's settings.
    manifests: ["pyproject.toml", "setup.py", "requirements.txt", "premkvirtualenv", "postmkvirtualenv"],
    summary: "a whole environment, unless it has no project, or also holds sources or an edited hook",
    // Each start of the environment's Python opens `pyvenv.cfg`.
    layouts: [
      Layout(
        signs: [["pyvenv.cfg"]],
        whole: Unit(
          keeps: [.ifOtherThan(installedNames), .ifInstalled] + editedHooks, sources: environmentSources,
          interpreters: ["python", "pypy"]))
    ])

  /// Without a list of its packages, an environment is the only record of them. Folders that are made for environments, and
  /// caches, hold those of projects elsewhere.
  private static let environmentSources: [Unit.Source] =
    ["pyproject.toml", "setup.py", "setup.cfg", "Pipfile", "requirements*", "premkvirtualenv", "=*envs"].map {
      .sign("../\($0)")
    } + [.pathIn(".project", after: ""), .inCache]

  /// virtualenvwrapper writes these scripts with nothing but comments.
  private static let editedHooks = [
    "preactivate", "postactivate", "predeactivate", "postdeactivate", "get_env_details",
  ]
  .map { Unit.Keep.ifScriptHasCommands("bin/\($0)") }

  /// Anything else may be somebody's work: the project around `python -m venv .`, or editable packages in `src`.
  private static let installedNames = [
    "pyvenv.cfg", "bin", "lib", "lib64", "include", "share", "etc", "man", ".gitignore", ".lock", ".project",
    "CACHEDIR.TAG",
  ]
}
