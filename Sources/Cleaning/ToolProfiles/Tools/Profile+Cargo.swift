extension Profile {
  static let cargo = Profile(
    name: "cargo", triedWith: "1.95", places: ["$CARGO_HOME", "~/.cargo", "$CARGO_TARGET_DIR"],
    manifests: ["Cargo.toml"],
    summary: "a crate with its archive; a clone; in `target`, the files of one fingerprint, or all of it",
    layouts: [
      Layout(
        signs: [[".package-cache"]],
        units: [
          Unit(parts: ["registry/src/{index}/{crate}/", "registry/cache/{index}/{crate}.crate"], locks: cargoLocks),
          Unit(parts: ["git/checkouts/{name}/", "git/db/{name}/"], locks: cargoLocks, holdsClones: true),
        ]),
      Layout(
        signs: [[".rustc_info.json", "CACHEDIR.TAG"]], units: ["{profile}", "{triple}/{profile}"].flatMap(cargoUnits),
        whole: Unit(locks: ["debug/.cargo-lock", "release/.cargo-lock"], keeps: [.ifHas("Cargo.toml")])),
    ])

  private static let cargoLocks: [PathPattern] = [".package-cache-mutate", ".package-cache"]

  private static func cargoUnits(in profile: String) -> [Unit] {
    [
      Unit(
        parts: [
          "\(profile)/.fingerprint/*-{hash:16}/", "\(profile)/build/*-{hash:16}/", "\(profile)/deps/*-{hash:16}",
          "\(profile)/deps/*-{hash:16}.*",
        ], key: "\(profile)/.fingerprint/{hash:16}", locks: ["\(profile)/.cargo-lock"]),
      Unit(parts: ["\(profile)/incremental/{crate}/"], locks: ["\(profile)/.cargo-lock"]),
    ]
  }
}
