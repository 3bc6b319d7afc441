extension Profile {
  /// Zig trusts a manifest in `h` without looking for its output in `o`, so a cache can only go whole.
  static let zig = Profile(
    name: "Zig", triedWith: "0.12, 0.17", places: ["$ZIG_GLOBAL_CACHE_DIR", "$XDG_CACHE_HOME/zig"],
    manifests: ["build.zig"], summary: "all of `.zig-cache`, or all of the global cache; fetched packages stay",
    layouts: [
      // The manifests go first. Afterwards only its name shows what the folder is.
      Layout(
        signs: ["=zig*", "=.zig*"].map { ["p", $0, "p/*"] },
        units: [
          Unit(
            parts: ["h/", "o/", "z/", "b/"], key: "outputs", marker: "../h", since: .v06)
        ], whole: zigWithPackages),
      Layout(signs: [["h/timestamp", "p/*"]], whole: zigWithPackages),
      // The name has had its dot since 0.13.
      Layout(
        signs: [["=.zig-cache", "h"], ["=zig-cache", "h"]],
        whole: Unit(keeps: [zigForeignNames], sources: [.sign("../build.zig")], since: .v05)),
      Layout(
        signs: [["h/timestamp", "o"], ["=zig", "h", "o"]], whole: Unit(keeps: [zigForeignNames], since: .v05)),
    ])

  /// `zig fetch FILE` supplies a package whose address Zig cannot reach, and leaves no note of that.
  private static let zigWithPackages = Unit(keeps: [.always("Zig may have the only copy of a package in p")])

  /// `f` is missing on purpose: it has the inputs that the fuzzer has found.
  private static let zigForeignNames = Unit.Keep.ifOtherThan(["b", "c", "h", "o", "p", "tmp", "v", "z"])
}
