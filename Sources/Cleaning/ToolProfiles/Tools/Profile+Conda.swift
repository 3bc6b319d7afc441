extension Profile {
  static let conda = Profile(
    name: "conda", triedWith: "26.7, micromamba 2.9",
    places: [
      "$CONDA_PKGS_DIRS", "$MAMBA_ROOT_PREFIX", "~/.conda", "$XDG_DATA_HOME/mamba", "~/micromamba", "~/miniforge3",
      "~/miniconda3",
    ],
    manifests: ["environment.yml"], summary: "a package with its archive; environments stay",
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
    return ["{package}", "https/{package**}", "http/{package**}"].map { prefix + $0 }.map { path in
      // The archive goes first, because conda unpacks each archive that lacks its folder. Each run reads all records.
      // A package from a local file may be the last copy.
      Unit(
        parts: ["\(path).conda", "\(path).tar.bz2", "\(path)/"], key: "\(path)", marker: record,
        locks: ["\(prefix)pkgs.lock"],
        keeps: [.ifFile(record, contains: "\"file://")], idleReads: [record])
    }
  }
}
