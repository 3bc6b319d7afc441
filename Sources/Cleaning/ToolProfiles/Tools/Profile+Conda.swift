extension Profile {
  static let conda = Profile(
    name: "conda", triedWith: "26.7, micromamba 2.9",
    places: [
      "$CONDA_PKGS_DIRS", "$MAMBA_ROOT_PREFIX", "~/.conda", "$XDG_DATA_HOME/mamba", "~/micromamba", "~/miniforge3",
      "~/miniconda3", "~/anaconda3", "~/mambaforge",
    ],
    // The folders of `pkgs_dirs` usually follow as a list. Items of other lists are not paths, or lack the signs of a cache.
    placeSettings: ["pkgs_dirs", "-"].map {
      PlaceSetting(
        files: ["$CONDARC", "~/.condarc", "~/.conda/.condarc", "$XDG_CONFIG_HOME/conda/.condarc", "~/.mambarc"], key: $0
      )
    },
    manifests: ["environment.yml"], summary: "a package with its archive; a channel's index; environments stay",
    holds: .downloads,
    layouts: [
      // A plain folder of downloads may have a `urls.txt` too.
      Layout(signs: ["urls", "cache", "https"].map { ["urls.txt", $0] }, units: condaUnits(in: "")),
      // An installation, an environment, or the user's folder for both packages and environments.
      Layout(
        signs: [["conda-meta/history"], ["pkgs/urls.txt", "envs"], ["pkgs/urls.txt", "environments.txt"]],
        units: condaUnits(in: "pkgs/")),
    ])

  private static func condaUnits(in prefix: String) -> [Unit] {
    let record = "info/repodata_record.json"
    // micromamba sorts packages by their channel's address.
    let packages = ["{package}", "https/{package**}", "http/{package**}"].map { prefix + $0 }.map { path in
      // The archive goes first, because conda unpacks each archive that lacks its folder. Each run reads all records.
      // A package from a local file may be the last copy. micromamba names its lock after the folder.
      Unit(
        parts: ["\(path).conda", "\(path).tar.bz2", "\(path)/"], key: "\(path)", marker: record,
        locks: ["\(prefix)*.lock"],
        keeps: [.ifFile(record, contains: "\"file://")], idleReads: [record])
    }
    // Both tools ignore the other files of an index without the first, and then fetch it again.
    let index = ["json", "msgpack.zst", "solv", "state.json", "info.json"].map { "\(prefix)cache/{channel:8}.\($0)" }
    return packages + [
      Unit(parts: index.map { "\($0)" }, locks: ["\(prefix)*.lock", "\(prefix)cache/*.lock"], since: .v05)
    ]
  }
}
