extension Profile {
  static let uv = Profile(
    name: "uv", triedWith: "0.13", places: ["$UV_CACHE_DIR", "$XDG_CACHE_HOME/uv"], manifests: ["pyproject.toml"],
    summary: "an unpacked wheel; a source package with its builds; a cached environment; a package's metadata",
    ownCleaner: "`uv cache prune`",
    layouts: [
      Layout(
        signs: [["CACHEDIR.TAG", "sdists-v*"]],
        units: [
          // An install opens `RECORD` and links the rest. uv notices that a wheel of an index has gone. For a wheel that is
          // given by URL or is a local file, it fails as long as a `.http` or `.rev` file in `wheels-v*` names the archive.
          Unit(
            parts: ["archive-v0/{id}/"], locks: [".lock"], isUsedByLinks: true,
            pointers: .besideLinks("wheels-v{path**}", suffixes: [".http", ".rev"])),
          Unit(parts: ["wheels-v8/url/{url}/"], locks: [".lock"]),
          Unit(parts: ["environments-v2/{name}/"], marker: "pyvenv.cfg", locks: [".lock"]),
        ] + ["pypi", "index/{index}"].flatMap(uvUnits))
    ])

  private static func uvUnits(of index: String) -> [Unit] {
    let paths: [PathPattern] = [
      "wheels-v8/\(index)/{name}/", "simple-v28/\(index)/{name}.rkyv", "sdists-v11/\(index)/{name}/{version}/",
    ]
    return paths.map { Unit(parts: [$0], locks: [".lock"]) }
  }
}
