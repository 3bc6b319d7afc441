extension Profile {
  /// An archive has the hash of a package's inputs as its name. vcpkg builds the package again if the archive is missing.
  static let vcpkg = Profile(
    name: "vcpkg", triedWith: "not run", places: ["$VCPKG_DEFAULT_BINARY_CACHE", "$XDG_CACHE_HOME/vcpkg/archives"],
    summary: "an archive of the binary cache", since: .v07,
    layouts: [Layout(signs: [["=archives", "../=vcpkg"]], units: [Unit(parts: ["{start:2}/{hash}.zip"])])])
}
