/// One setting of a cache, for the help, the manual and the schema of the config file. `CachePolicy` and
/// `FolderSettings` read the values.
struct CacheSetting {
  var name: String
  /// `duration`, `text`, `list` and so on, or the possible words with `|` between them.
  var kind: String
  var standard: String
  var help: String

  private init(_ name: String, _ kind: String, _ standard: String, _ help: String) {
    (self.name, self.kind, self.standard, self.help) = (name, kind, standard, help)
  }

  static let groups = [(title: "A cache", settings: policy), (title: "A cache with a folder", settings: folder)]
  static let forms = "Write them as --cache NAME:ttl=7d,size=100GB, or below sidecar.caches.NAME in the config file."

  /// The help with the possible words and the default.
  var text: String {
    let words = kind.contains("|") ? "\(kind.replacing("|", with: ", ")); " : ""
    return "\(help) (\(words)default: \(standard))"
  }

  private static let policy: [CacheSetting] = [
    .init("ttl", "duration", "7d", "An entry is evicted when it has been unused for this long: 1s to 3650d."),
    .init(
      "size", "size", "no limit",
      "Above this size, the least recently used entries are evicted. free=10% keeps that much of the disk free. "
        + "All parts: high, low, hard, min-age, free, free-inodes."),
    .init(
      "silence", "duration", "off", "After this long without any hit, entries stop aging until the next hit."),
    .init(
      "window", "duration", "an eighth of ttl, at most 1h",
      "Hits within this time of the last renewal write nothing. Eviction is later by up to this time. At most half of ttl."
    ),
    .init(
      "jitter", "number", "25%",
      "Adds up to this percentage of ttl to a lease, so that a mass upload does not expire all at once."),
    .init("rules", "rules", "none", "Other TTLs and pins by prefix, up to 100. The first matching prefix counts."),
    .init("register", "on-hit|explicit", "on-hit", "Whether a hit on an unknown key registers it, or gets 404."),
    .init(
      "refs", "renew|keep|bazel|nix", "renew",
      "Whether a hit also renews the entries that the entry refers to. With bazel and nix it does, and the sidecar "
        + "reads the references from the cache's files."),
    .init(
      "late", "duration", "0s", "How late reports may come, as in S3's access logs. Every lease is longer by this time."
    ),
    .init(
      "when-deaf", "keep|evict", "keep", "Whether entries are kept while the sidecar knows that it misses reports."),
    .init("emit-rate", "number", "no limit", "Maximum evictions per second, up to 1,000,000."),
    .init(
      "subscribers", "list", "none", "Subscribers that evictions wait for even before they have first subscribed."),
    .init("unclaimed-after", "duration", "never", "When evictions without any subscriber are dropped."),
    .init("memory", "duration", "30d", "How long `leasehold why` remembers an entry after its end."),
    .init(
      "scope", "group|node", "group",
      "Whether subscribers of one name share a position in the event stream, or have one on each node."),
    .init(
      "share", "text", "all keys",
      "The part of the keys that this node has, such as 2/8, if several nodes divide a cache."),
  ]

  private static let folder: [CacheSetting] = [
    .init("root", "text", "none", "The folder that this process watches and cleans."),
    .init("dry-run", "flag", "false", "Watch, and delete nothing."),
    .init("exclude", "list", "none", "Names or paths that are never deleted, such as *.keep."),
    .init("unit", "text", "file", "What an entry is: a file, or a directory at depth=N or with marker=NAME."),
    .init("grace", "duration", "2m", "How long a deleted entry stays in .leasehold-trash, where a hit brings it back."),
    .init(
      "adopt-every", "duration", "half of ttl, at most 6h", "The time between two comparisons of folder and entries."),
    .init(
      "kernel", "auto|on|off", "auto",
      "With off, uses come only from reports and the files' times. With on, the kernel is trusted on NFS and FUSE."),
    .init("sweeps", "ignore|use", "ignore", "Whether a backup or a scan of the whole folder counts as use."),
    .init("ignore-times", "flag", "false", "Access and change times do not count as use."),
    .init("layout", "text", "{key}", "Where the file of a key is, as for the janitor. nginx needs kernel=off."),
    .init("keep-folders", "flag", "false", "Keep folders that become empty."),
  ]
}
