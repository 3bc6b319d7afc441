extension Profile {
  static let ruff = Profile(
    name: "ruff", triedWith: "0.1, 0.17", summary: "the cache of one version of ruff, or all of `.ruff_cache`",
    layouts: [
      // ruff never removes the folder of another version. Early versions shared `content`.
      Layout(
        signs: [["=.ruff_cache"]], units: [Unit(parts: ["0.{minor}.{patch}/"], since: .v05)],
        whole: Unit(keeps: [.ifOtherThan(["0.*", "content", ".gitignore", "CACHEDIR.TAG"])], since: .v05))
    ])
}
