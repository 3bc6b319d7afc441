extension Profile {
  /// The folder of `--disk_cache` has no layout, because its files are plain blobs.
  static let bazel = Profile(
    name: "Bazel", triedWith: "9", places: ["$XDG_CACHE_HOME/bazel"],
    placeSettings: ["startup --output_user_root", "build --repository_cache", "common --repository_cache"].map {
      PlaceSetting(files: ["~/.bazelrc", "/etc/bazel.bazelrc"], key: $0)
    }
      + ["build", "common", "test"].map {
        PlaceSetting(files: ["~/.bazelrc", "/etc/bazel.bazelrc"], key: "\($0) --disk_cache", signOfPlainCache: "cas")
      },
    manifests: ["MODULE.bazel", "WORKSPACE", "WORKSPACE.bazel"],
    summary: "an output base; an install base; a download in the repository cache",
    ownCleaner: "`--repo_contents_cache_gc_max_age`, for unpacked repositories",
    ownFiles: OwnFiles(rootFolders: ["gc", "tmp"]),
    holds: .downloads,
    layouts: [
      // This folder may also be given as `--disk_cache`.
      Layout(
        signs: [["=bazel", "_bazel_*"]],
        units: bazelUnits(in: "_bazel_{user}/") + ["ac", "cas"].map { Unit(parts: ["\($0)/{start:2}/{hash:64}"]) }),
      // `--output_user_root`
      Layout(signs: [["install", "cache/repos/v1"]], units: bazelUnits(in: "")),
      // `--repository_cache`
      Layout(signs: bazelHashes.map { ["content_addressable/\($0.name)"] }, units: bazelDownloads(in: "")),
      // `--output_base`
      Layout(
        signs: [["DO_NOT_BUILD_HERE", "execroot"]],
        whole: Unit(locks: ["lock"], keeps: [.ifHas(".git"), .ifHas("MODULE.bazel")], holdsClones: true)),
      // `--install_base`. It stays, because its lock lies outside it.
      Layout(signs: [["install_base_key", "A-server.jar"]]),
    ])

  private static func bazelUnits(in prefix: String) -> [Unit] {
    [
      // A client holds the lock only until the server has its command. A server ends when its output base has gone.
      Unit(
        parts: ["\(prefix){base:32}/"], marker: "DO_NOT_BUILD_HERE", locks: ["\(prefix){base:32}/lock"],
        holdsClones: true),
      // Each command opens the marker, and a server holds the lock for as long as it runs.
      Unit(
        parts: ["\(prefix)install/{base:32}/"], marker: "install_base_key", locks: ["\(prefix)install/{base:32}.lock"]),
    ] + bazelDownloads(in: "\(prefix)cache/repos/v1/")
  }

  /// A download lies under the kind of checksum that its rule has given.
  private static let bazelHashes: [(name: String, digits: Int)] = [
    ("sha256", 64), ("sha1", 40), ("sha384", 96), ("sha512", 128), ("blake3", 64),
  ]

  /// The folder `contents` beside the downloads stays, because output bases have symbolic links into it.
  private static func bazelDownloads(in prefix: String) -> [Unit] {
    bazelHashes.map { name, digits in
      Unit(parts: ["\(prefix)content_addressable/\(name)/{hash:\(digits)}/"], since: name != "sha256" ? .v05 : .v03)
    }
  }
}
