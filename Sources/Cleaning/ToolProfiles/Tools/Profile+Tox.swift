extension Profile {
  static let tox = Profile(
    name: "tox", triedWith: "4.11, 4.71", manifests: ["tox.ini", "tox.toml"],
    summary: "an environment in `.tox`, or all of it",
    layouts: [
      testEnvironments(
        in: ".tox", settings: ["tox.ini", "tox.toml", "pyproject.toml", "setup.cfg"],
        ownNames: [".tmp", ".virtualenv-bootstrap"],
        ownNamesInEach: [".tox-info.json", ".meta", "constraints.txt", "dist", "file.lock", "log"],
        locks: ["{name}/file.lock"])
    ])

  /// A folder of virtual environments, each of which the tool makes again if it is missing.
  static func testEnvironments(
    in folder: String, settings: [String], ownNames: [String], ownNamesInEach: [String] = [], locks: [PathPattern] = []
  ) -> Layout {
    let marks = [".gitignore", "CACHEDIR.TAG"]
    // `src` is missing on purpose: pip puts editable packages there.
    let installed = ["pyvenv.cfg", "bin", "lib", "lib64", "include", "share", "etc", "man", "tmp", ".lock"]
    return Layout(
      signs: [["=\(folder)"]],
      units: [
        Unit(
          parts: ["{name}/"], marker: "pyvenv.cfg", locks: locks,
          keeps: [.ifOtherThan(installed + marks + ownNamesInEach)], since: .v05)
      ],
      whole: Unit(
        keeps: [.ifOtherThan(["*/pyvenv.cfg"] + marks + ownNames)], sources: settings.map { .sign("../\($0)") },
        interpreters: ["python", "pypy"], since: .v05))
  }
}
