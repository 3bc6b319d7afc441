extension Profile {
  static let pytest = Profile(
    name: "pytest", triedWith: "7.4, 9.2", summary: "all of `.pytest_cache`",
    layouts: [
      // A plugin's values in `v` may describe its files in `d`. `pytest --cache-clear` removes both too.
      Layout(
        signs: [["=.pytest_cache"]],
        whole: Unit(keeps: [.ifOtherThan(["v", "d", "README.md", ".gitignore", "CACHEDIR.TAG"])], since: .v05))
    ])
}
