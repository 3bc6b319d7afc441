extension Profile {
  /// sccache's server keeps an index of its local folder in memory.
  static let sccache = Profile(
    name: "sccache", triedWith: "0.16", places: ["$SCCACHE_DIR", "$XDG_CACHE_HOME/sccache"], summary: "nothing",
    ownCleaner: "sccache's limit `SCCACHE_CACHE_SIZE`", ownFiles: OwnFiles(names: [".sccache_check", ".sccachetmp*"]),
    layouts: [
      // The folder has no file of its own, and only C and C++ fill `preprocessor`. The name alone would also match
      // sccache's WebDAV storage, whose files can go.
      Layout(signs: [["=sccache", "../../.cache/sccache"], ["=sccache", "preprocessor"], ["preprocessor/0", "0"]])
    ])
}
