extension Profile {
  /// A repository of backups. Its files have digests as names, as those of a cache do.
  static let restic = Profile(
    name: "restic", triedWith: "0.14", summary: "nothing", ownCleaner: "`restic forget --prune`",
    layouts: [Layout(signs: [["snapshots", "keys", "index", "data", "config"]])])
}
