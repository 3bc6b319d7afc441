extension Profile {
  static let cargo = Profile(
    name: "cargo", triedWith: "1.65, 1.95, 1.96",
    places: ["$CARGO_HOME", "~/.cargo", "$CARGO_TARGET_DIR", "$CARGO_BUILD_TARGET_DIR", "$CARGO_BUILD_BUILD_DIR"],
    placeSettings: ["target-dir", "build-dir", "build.target-dir", "build.build-dir"].map {
      PlaceSetting(files: ["$CARGO_HOME/config.toml", "~/.cargo/config.toml", "~/.cargo/config"], key: $0)
    },
    manifests: ["Cargo.toml"],
    summary: "a crate with its archive; an index; a clone; a checkout; in `target`, the files of one fingerprint, "
      + "or all of it",
    holds: .downloads,
    layouts: [
      Layout(
        // The lock file is missing before the first build, and where CI has restored only the registry.
        signs: [[".package-cache"], ["=.cargo"], ["registry/cache", "registry/index"]], units: cargoHomeUnits),
      cargoTarget(signs: [[".rustc_info.json", "CACHEDIR.TAG"]], since: .v03),
      // cargo tags only a folder that it has created, and an editor may be first. `.rustc_info.json` is missing with
      // `CARGO_CACHE_RUSTC_INFO=0`, and moves with `build.build-dir`.
      cargoTarget(
        signs: [[".rustc_info.json"], ["=target", "*/.cargo-lock"], ["=target", "*/*/.cargo-lock"]]
          + ["debug", "release"].map { ["CACHEDIR.TAG", "\($0)/.cargo*lock"] }, since: .v05),
    ])

  /// The ends of the names of git's packs and loose objects. A local clone has hard links to them, so a read in any clone
  /// changes their times in all.
  static let gitObjectEndings = [".pack", ".idx", ".rev"] + "0123456789abcdef".map(String.init)

  private static let cargoHomeUnits: [Unit] = {
    let locks: [PathPattern] = [".package-cache-mutate", ".package-cache"]
    let downloads = [
      Unit(parts: ["registry/src/{index}/{crate}/", "registry/cache/{index}/{crate}.crate"], locks: locks),
      // The index of crates.io was a clone at first, and its folder has changed its name twice.
      Unit(parts: ["registry/index/{index}/"], locks: locks, since: .v05, holdsClones: true),
      // Each build opens the clone and the checkout of its revision. Neither needs the other to stay valid.
      Unit(parts: ["git/db/{name}/"], locks: locks, since: .v05, holdsClones: true),
      Unit(
        parts: ["git/checkouts/{name}/{revision}/"], locks: locks, since: .v05, idleReads: gitObjectEndings,
        holdsClones: true),
    ]
    // This is `{cargo-cache-home}/build/{workspace-path-hash}`, where scripts are built by default.
    let builds = cargoProfiles.flatMap { cargoUnits(in: "build/{start:2}/{workspace:14}/\($0)", since: .v05) }
    return downloads + builds
  }()

  private static let cargoProfiles = ["{profile}", "{triple}/{profile}"]
  /// rust-analyzer, llvm-cov and trybuild have a `target` of their own inside the project's.
  private static let cargoInnerProfiles = ["{tool}/{triple}/{profile}", "tests/trybuild/{triple}/{profile}"]

  /// Other names may be the only copy of something, as the key in Solana's `deploy` and the baselines in `criterion` are.
  private static let cargoTargetNames = [
    ".rustc_info.json", ".rustdoc_fingerprint.json", ".future-incompat-report.json", ".metabuild", "CACHEDIR.TAG",
    "debug", "release", "doc", "package", "tmp", "cargo-timings", "flycheck*", "tests/trybuild", "*/.rustc_info.json",
    "*/.cargo*lock", "*/debug/.cargo*lock", "*/release/.cargo*lock",
  ]

  private static func cargoTarget(signs: [[String]], since: Release) -> Layout {
    let profiles = ["debug", "release"]
    // Beside each final program or library, a `.d` file has the absolute paths of its sources.
    let lists = ["*/*.d"] + profiles.map { "*/\($0)/*.d" }
    return Layout(
      signs: signs,
      units: cargoProfiles.flatMap { cargoUnits(in: $0, since: .v03) }
        + cargoInnerProfiles.flatMap { cargoUnits(in: $0, since: .v05) },
      whole: Unit(
        locks: profiles.flatMap(cargoBuildLocks),
        keeps: [
          .ifHas("Cargo.toml"), .ifOtherThan(cargoTargetNames), .ifInstalled,
          .unlessHas(["../Cargo.toml", "*/.cargo*lock", "*/*/.cargo*lock"]),
        ],
        sources: [.sign("../Cargo.toml"), .inCache] + lists.map { .pathIn($0, after: ": ") },
        isEmptiedUnlessHas: "../Cargo.toml", since: since))
  }

  private static func cargoBuildLocks(in profile: String) -> [PathPattern] {
    ["\(profile)/.cargo-lock", "\(profile)/.cargo-build-lock"]
  }

  private static func cargoUnits(in profile: String, since: Release) -> [Unit] {
    let locks = cargoBuildLocks(in: profile)
    return [
      // An idle build opens the fingerprint and trusts a build script's output, so the fingerprint goes first.
      Unit(
        parts: [
          "\(profile)/.fingerprint/*-{hash:16}/", "\(profile)/build/*-{hash:16}/", "\(profile)/deps/*-{hash:16}",
          "\(profile)/deps/*-{hash:16}.*", "\(profile)/examples/*-{hash:16}", "\(profile)/examples/*-{hash:16}.*",
        ], key: "\(profile)/.fingerprint/{hash:16}", locks: locks, isOpenedEarly: true, since: since),
      // The new layout has a fingerprint and its files in one folder.
      Unit(
        parts: ["\(profile)/build/{package}/{hash:16}/"], marker: "fingerprint", locks: locks, isOpenedEarly: true,
        since: .v05),
      // It only speeds up the build after an edit. The lock file tells it from a folder in `doc`, or one of the user's.
      Unit(
        parts: ["\(profile)/incremental/{crate}-{id}/"], marker: "../../.cargo*lock", locks: locks, isOpenedEarly: true,
        since: since),
    ]
  }
}
