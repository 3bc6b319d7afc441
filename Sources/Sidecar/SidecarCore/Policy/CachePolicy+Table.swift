import Primitives

extension CachePolicy {
  package static let knownSettings = table.map(\.name)

  /// The defaults that the table gives in words, such as `off`. Each means the same as leaving its setting out.
  static let defaultsInWords: [String: String] = table.reduce(into: [:]) { words, setting in
    let isValue = setting.kind.contains("|") || setting.standard.first?.isNumber == true
    if !isValue { words[setting.name] = setting.standard }
  }

  package static let table: [CacheSetting] = [
    .init(
      "ttl", "duration", "7d", "An entry is evicted when it has been unused for this long. The range is 1s to 3650d."),
    .init(
      "size", "size", "no limit",
      """
      Above this size, the least recently used entries are evicted. free=10% keeps that much of the disk free. \
      With high=80GB;low=70GB;hard=90GB;min-age=6h, a cache above high shrinks to low, and entries that were used \
      within min-age are evicted only above hard. free-inodes=5% keeps that share of the inodes free.
      """),
    .init(
      "silence", "duration", DurationText.text(milliseconds: defaultSilenceMilliseconds),
      """
      If no hit or upload has been reported for this long, the entries stop aging until the next one. With `off`, they \
      always age. Except under `watch`, that is the default if no lease of the cache, with its window and jitter, can \
      last longer than a day.
      """),
    .init(
      "max-silence", "duration", DurationText.text(milliseconds: defaultMaxSilenceMilliseconds),
      """
      The longest time for which `silence` may pause aging. After this time, entries age again. If you set `silence` \
      yourself, the default is `no limit`.
      """),
    .init(
      "window", "duration", "an eighth of ttl, at most 1h",
      """
      A hit within this time after an entry's last renewal is not written to the store. Eviction is therefore \
      delayed by up to this time. The maximum is half of `ttl`.
      """
    ),
    .init(
      "jitter", "number", "25%",
      "Adds up to this percentage of ttl to a lease, so that a mass upload does not expire all at once."),
    .init(
      "rules", "rules", "none",
      """
      Up to 100 rules that give the keys with a certain prefix another TTL, or pin them. The first rule whose \
      prefix matches applies.
      """),
    .init(
      "register", "on-hit|explicit", "on-hit",
      "Whether a hit on an unknown key registers the key, or is answered with 404."),
    .init(
      "refs", "renew|keep|bazel|nix", "renew",
      """
      Whether a hit also renews the entries that the entry refers to. The values `bazel` and `nix` also renew \
      those entries, and make the sidecar read the references from the cache's files. In a folder, that happens by \
      itself for both tools unless you set `refs`.
      """),
    .init(
      "late", "duration", "0s",
      """
      The longest expected delay of reports of use, for example from S3's access logs. Every lease is extended \
      by this time.
      """
    ),
    .init(
      "when-deaf", "keep|evict", "keep",
      "Whether entries are kept or evicted while the sidecar knows that reports of use are not reaching it."),
    .init("emit-rate", "number", "no limit", "Maximum evictions per second, up to 1,000,000."),
    .init(
      "subscribers", "list", "none",
      "Names of subscribers whose acknowledgement every eviction waits for, even if they have never connected."),
    .init(
      "unclaimed-after", "duration", "never",
      "How long an eviction waits while there is no subscriber, before the eviction is dropped."),
    .init("memory", "duration", "30d", "How long `leasehold why` remembers an entry after the entry has been deleted."),
    .init(
      "scope", "group|node", "group",
      """
      Whether subscribers with the same name share one position in the event stream, or have a separate position \
      on each node.
      """),
    .init(
      "share", "text", "all keys",
      """
      If several nodes divide a cache, the share of the keys that this node is responsible for. 2/8 means the \
      second of eight shares.
      """),
  ]
}
