extension Profile {
  /// A repository of backups.
  static let borg = Profile(
    name: "Borg", triedWith: "1.2", summary: "nothing", ownCleaner: "`borg prune` and `borg compact`",
    layouts: [Layout(signs: [["README", "config", "data", "hints.*"]])])
}
