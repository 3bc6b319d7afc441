extension Profile {
  /// Buildah and CRI-O use the same store.
  static let podman = Profile(
    name: "podman", triedWith: "4.3", places: ["$XDG_DATA_HOME/containers"], summary: "nothing",
    ownCleaner: "`podman system prune`",
    layouts: [
      Layout(signs: podmanSigns(in: "")),
      Layout(signs: podmanSigns(in: "storage/")),
    ])

  private static func podmanSigns(in prefix: String) -> [[String]] {
    ["overlay", "vfs", "btrfs", "zfs"].map { driver in ["\(prefix)storage.lock", "\(prefix)\(driver)-images"] }
  }
}
