extension Profile {
  static let virtualEnvironments = Profile(
    name: "virtual environments", triedWith: "Python 3.11", places: ["$WORKON_HOME", "~/.virtualenvs"],
    manifests: ["pyproject.toml", "setup.py", "requirements.txt"],
    summary: "a whole environment, unless it also holds sources",
    // Each start of the environment's Python opens `pyvenv.cfg`.
    layouts: [Layout(signs: [["pyvenv.cfg"]], whole: Unit(keeps: [.ifOtherThan(installedNames)]))])

  /// Anything else may be somebody's work: the project around `python -m venv .`, or editable packages in `src`.
  private static let installedNames = [
    "pyvenv.cfg", "bin", "lib", "lib64", "include", "share", "etc", "man", ".gitignore", ".lock", "CACHEDIR.TAG",
  ]
}
