extension Profile {
  static let go = Profile(
    name: "Go", triedWith: "1.19, 1.26",
    places: ["$GOCACHE", "$XDG_CACHE_HOME/go-build", "$GOMODCACHE", "$GOPATH/pkg/mod", "~/go/pkg/mod"],
    placeSettings: [("GOCACHE", ""), ("GOMODCACHE", ""), ("GOPATH", "/pkg/mod")].map { key, suffix in
      PlaceSetting(files: ["$GOENV", "$XDG_CONFIG_HOME/go/env"], key: key, suffix: suffix)
    },
    manifests: ["go.mod"],
    summary: "a file of the build cache; a version of a module with its archive; a clone",
    ownCleaner: "`go clean -modcache` or `-fuzzcache`",
    holds: .downloads,
    layouts: [
      // Go makes the 256 folders only at a command's start, so they stay. It writes `trim.txt` at the end of the first build.
      Layout(
        signs: [["trim.txt", "README", "00", "ff"], ["=go-build", "README"]],
        units: [
          Unit(parts: ["{shard:2}/{hash:64}-a"]), Unit(parts: ["{shard:2}/{hash:64}-d"]),
          // A program of `go run`.
          Unit(parts: ["{shard:2}/{hash:64}-d/"]),
        ], holds: .buildResults),
      // `cache/lock` appears only when Go changes a `go.mod` or `go.sum`.
      goModules(
        in: "",
        signs: ["=mod", "cache/lock", "cache/download/golang.org", "cache/download/github.com"].map {
          ["cache/download", $0]
        }),
      goModules(in: "pkg/mod/", signs: [["pkg/mod/cache/download"]]),
      // It has another name, and only private modules. Their paths have any number of names.
      goModules(
        in: "", signs: (1...5).map { ["cache/download", "cache/download/\(String(repeating: "*/", count: $0))@v"] },
        since: .v05),
    ])

  private static func goModules(in prefix: String, signs: [[String]], since: Release = .v03) -> Layout {
    let download = "\(prefix)cache/download/{module**}/@v/v{version}"
    // The tree goes first, because Go would trust an incomplete one without its `.partial`.
    let tree: PathPattern = "\(prefix){module**}@v{version}/"
    let files = ["partial", "zip", "ziphash", "info", "mod"].map { PathPattern(stringLiteral: "\(download).\($0)") }
    // Go clones a module that no proxy serves, and begins again if the folder or its `.info` is missing.
    let clone = "\(prefix)cache/vcs/{hash:64}"
    return Layout(
      signs: signs,
      units: [
        Unit(parts: [tree] + files, locks: ["\(download).lock"], since: since),
        Unit(parts: ["\(clone)/", "\(clone).info"], locks: ["\(clone).lock"], since: .v05, holdsClones: true),
      ])
  }
}
