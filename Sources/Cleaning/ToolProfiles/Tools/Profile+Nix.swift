extension Profile {
  /// A binary cache. Nix trusts a narinfo: it does not upload the archive again, and cannot copy a path without its references.
  package static let nix = Profile(
    name: "Nix", triedWith: "2.8",
    summary: "a file of a binary cache, after each narinfo that needs it", since: .v06,
    layouts: [
      // A web server may answer for `nix-cache-info` without a file.
      Layout(
        signs: [["nix-cache-info", "nar"], ["nar", "*.narinfo"]],
        units: ["{hash}.narinfo", "{hash}.ls", "nar/{path**}"].map {
          Unit(parts: [$0], pointers: .narInfos("{referrer}.narinfo"))
        } + ["log/{derivation}", "realisations/{output}", "debuginfo/{build}"].map { Unit(parts: [$0]) })
    ])
}
