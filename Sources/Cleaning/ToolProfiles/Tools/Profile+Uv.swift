extension Profile {
  static let uv = Profile(
    name: "uv", triedWith: "0.4, 0.9, 0.13, 0.14", places: ["$UV_CACHE_DIR", "$XDG_CACHE_HOME/uv"],
    placeSettings: [
      PlaceSetting(files: ["$UV_CONFIG_FILE", "$XDG_CONFIG_HOME/uv/uv.toml", "/etc/uv/uv.toml"], key: "cache-dir")
    ],
    manifests: ["pyproject.toml"],
    summary: "an unpacked wheel; a source package with its builds; a clone; a checkout; a cached environment; "
      + "a package's metadata; a file that wheels share",
    ownCleaner: "`uv cache prune`",
    holds: .downloads,
    layouts: [
      // uv gives a folder a new number every few weeks, when the format of its files changes. The paths in it have stayed the
      // same, so any number counts. The first list is there because its units are not recent.
      Layout(
        signs: [["CACHEDIR.TAG", "sdists-v*"], ["CACHEDIR.TAG", "built-wheels-v*"]],
        units: [
          // An install opens `RECORD` and links the rest. uv notices that a wheel of an index has gone. For a wheel that is
          // given by URL or is a local file, it fails as long as a `.http` or `.rev` file in `wheels-v*` names the archive.
          Unit(
            parts: ["archive-v0/{id}/"], locks: [".lock"], isOpenedEarly: true, isUsedByLinks: true,
            pointers: .besideLinks("wheels-v{path**}", suffixes: [".http", ".rev"])),
          Unit(parts: ["environments-v2/{name}/"], marker: "pyvenv.cfg", locks: [".lock"]),
          // Since 0.14, most files of an archive have a second name here, by which uv finds equal files. It keeps their space
          // after the archive has gone. An archive does not need it.
          Unit(
            parts: ["files-v0/{shard:2}/{hash:64}"], locks: [".lock"], isOpenedEarly: true, since: .v06,
            isUsedByLinks: true),
        ] + uvUnits(uvPackages(wheels: "8", simple: "28", sources: ["sdists-v11"]), since: .v03)
          + uvUnits(uvPackages(wheels: "{n}", simple: "{n}", sources: uvSources) + uvOthers, since: .v05) + uvClones)
    ])

  /// The second is the name until 0.4.
  private static let uvSources = ["sdists-v{n}", "built-wheels-v{n}"]

  /// uv finds a build from git by a link to its archive, and opens no file beside that link. So only the packed wheel goes there,
  /// which uv needs only without the archive.
  private static let uvOthers =
    uvSources.flatMap { folder in
      ["url/{url}/", "path/{url}/", "editable/{url}/", "git/{url}/{path**}.whl"].map { "\(folder)/\($0)" }
    } + [
      "flat-index-v{n}/{path**}.msgpack", "interpreter-v{n}/{path**}.msgpack", "binaries-v0/{name}/{version}/",
      // A build that was killed leaves its environment.
      "builds-v0/.tmp{id}/",
    ]

  /// uv clones again if either is missing. The `.ok` file says that a checkout is complete, so it goes first.
  private static let uvClones = [
    Unit(
      parts: ["git-v{n}/db/{url}/"], locks: [".lock", "git-v{n}/locks/{url}"], since: .v05, holdsClones: true),
    Unit(
      parts: ["git-v{n}/checkouts/{url}/{commit}.ok", "git-v{n}/checkouts/{url}/{commit}/"],
      key: "git-v{n}/checkouts/{url}/{commit}", locks: [".lock", "git-v{n}/locks/*"], since: .v05,
      idleReads: gitObjectEndings, holdsClones: true),
  ]

  private static func uvPackages(wheels: String, simple: String, sources: [String]) -> [String] {
    let ofIndexes = ["pypi", "index/{index}"].flatMap { index in
      ["wheels-v\(wheels)/\(index)/{name}/", "simple-v\(simple)/\(index)/{name}.rkyv"]
        + sources.map { "\($0)/\(index)/{name}/{version}/" }
    }
    return ofIndexes + ["wheels-v\(wheels)/url/{url}/"]
  }

  private static func uvUnits(_ paths: [String], since: Release) -> [Unit] {
    paths.map { Unit(parts: ["\($0)"], locks: [".lock"], since: since) }
  }
}
