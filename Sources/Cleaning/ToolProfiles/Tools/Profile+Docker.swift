extension Profile {
  /// The engine trusts its database for each file of a layer, and a volume may be the only copy of its data.
  static let docker = Profile(
    name: "Docker", triedWith: "20.10", places: ["$XDG_DATA_HOME/docker"], summary: "nothing",
    ownCleaner: "`docker system prune`",
    layouts: [
      // `image` is missing where containerd stores the images. Volumes may lie on a disk of their own.
      Layout(signs: [
        ["volumes/metadata.db"], ["containers", "image", "network"], ["engine-id", "containers"],
        ["metadata.db", "backingFsBlockDev"],
      ])
    ])
}
