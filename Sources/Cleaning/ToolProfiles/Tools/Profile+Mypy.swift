extension Profile {
  static let mypy = Profile(
    name: "mypy", triedWith: "1.8, 2.5", places: ["$MYPY_CACHE_DIR"],
    summary: "the cache for one version of Python, or all of `.mypy_cache`",
    layouts: [
      // mypy checks most files of a version only by `stat`, so they go together. The cache is of no use without the sources.
      Layout(
        signs: [["=.mypy_cache"]]
          + ["@plugins_snapshot.json", "cache.db", "cache.0.db"].map { ["CACHEDIR.TAG", "3.*/\($0)"] },
        units: [Unit(parts: ["3.{minor}/"], since: .v05)],
        whole: Unit(
          keeps: [.ifOtherThan(["3.*", ".gitignore", "CACHEDIR.TAG", "missing_stubs", ".worker_options.*"])],
          since: .v05))
    ])
}
