extension Profile {
  /// Since version 20, a database lists the cached tasks. If the outputs of a listed task have gone, Nx reports a hit and restores
  /// nothing. That database may lie in another checkout or folder, so not even all of `.nx` can go.
  static let nx = Profile(
    name: "Nx", triedWith: "not run", places: ["$NX_CACHE_DIRECTORY", "~/.nx"], manifests: ["nx.json"],
    summary: "nothing", ownCleaner: "`nx reset`, or `maxCacheSize` in `nx.json`",
    layouts: [Layout(signs: [["=.nx"], ["terminalOutputs"]])])
}
