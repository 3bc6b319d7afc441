extension Profile {
  static let ccache = Profile(
    name: "ccache", triedWith: "4.7, 4.14", places: ["$CCACHE_DIR", "$XDG_CACHE_HOME/ccache", "~/.ccache"],
    placeSettings: [
      PlaceSetting(
        files: [
          "$CCACHE_CONFIGPATH", "$XDG_CONFIG_HOME/ccache/ccache.conf", "~/.ccache/ccache.conf", "/etc/ccache.conf",
        ],
        key: "cache_dir")
    ],
    summary: "a result or a manifest",
    ownFiles: OwnFiles(
      names: ["*.alive", "*.lock", "*.tmp", "*.tmp.*", ".cleaned", "stats*", "tmp.*"], rootFolders: ["lock", "tmp"],
      essentialNames: ["ccache.conf"],
      essentialPaths: (0...4).map { "\(String(repeating: "{level:1}/", count: $0))stats" }),
    layouts: [Layout(signs: ccacheSigns, units: (2...4).flatMap(ccacheUnits))])

  /// Only the local cache has tags one level down. A small one may lack the folder `0`. Under another name it is a plain
  /// folder until then, which does it no harm.
  private static let ccacheSigns =
    [["0/CACHEDIR.TAG", "0/stats"]] + "0123456789abcdef".map { ["=ccache", "\($0)/CACHEDIR.TAG"] }

  /// ccache moves its files to deeper levels as the cache grows. The names end with a letter in 4.7, and are hex in 4.14.
  private static func ccacheUnits(levels: Int) -> [Unit] {
    let folder = "abcd".prefix(levels).map { "{\($0):1}/" }.joined()
    let hash = "{hash:\(40 - levels)}"
    let entries = ["{name}R", "{name}M", hash].map { Unit(parts: ["\(folder)\($0)"]) }
    // With `hard_link`, an object lies beside its result. ccache compiles again if it is missing.
    let objects = ["{name}W", "\(hash)_{number:2}"].map { Unit(parts: ["\(folder)\($0)"], isUsedByLinks: true) }
    return entries + objects
  }
}
