extension Profile {
  static let cargo = Profile(
    name: "cargo", triedWith: "1.65, 1.95", places: ["$CARGO_HOME", "~/.cargo", "$CARGO_TARGET_DIR"],
    manifests: ["Cargo.toml"],
    summary: "a crate with its archive; a clone; in `target`, the files of one fingerprint, or all of it",
    layouts: [
      Layout(
        // The lock file is missing before the first build, and where CI has restored only the registry.
        signs: [[".package-cache"], ["=.cargo"], ["registry/cache", "registry/index"]],
        units: [
          Unit(parts: ["registry/src/{index}/{crate}/", "registry/cache/{index}/{crate}.crate"], locks: cargoLocks),
          Unit(parts: ["git/checkouts/{name}/", "git/db/{name}/"], locks: cargoLocks, holdsClones: true),
        ]),
      Layout(
        signs: [[".rustc_info.json", "CACHEDIR.TAG"]], units: cargoTargetUnits,
        whole: Unit(locks: ["debug/.cargo-lock", "release/.cargo-lock"], keeps: [.ifHas("Cargo.toml")])),
      // cargo tags only a folder that it has created. Another one may hold the user's files, so it never goes whole.
      Layout(signs: [[".rustc_info.json"]], units: cargoTargetUnits),
    ])

  private static let cargoLocks: [PathPattern] = [".package-cache-mutate", ".package-cache"]

  private static let cargoTargetUnits = ["{profile}", "{triple}/{profile}"].flatMap(cargoUnits)

  private static func cargoUnits(in profile: String) -> [Unit] {
    let locks: [PathPattern] = ["\(profile)/.cargo-lock", "\(profile)/.cargo-build-lock"]
    return [
      // An idle build opens the fingerprint and trusts a build script's output, so the fingerprint goes first.
      Unit(
        parts: [
          "\(profile)/.fingerprint/*-{hash:16}/", "\(profile)/build/*-{hash:16}/", "\(profile)/deps/*-{hash:16}",
          "\(profile)/deps/*-{hash:16}.*", "\(profile)/examples/*-{hash:16}", "\(profile)/examples/*-{hash:16}.*",
        ], key: "\(profile)/.fingerprint/{hash:16}", locks: locks),
      // It only speeds up the build after an edit. The hyphen tells it from a module's folder in `doc`.
      Unit(parts: ["\(profile)/incremental/{crate}-{id}/"], locks: locks),
    ]
  }
}
