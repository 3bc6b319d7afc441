import Primitives

extension CachePolicy {
  package static let knownSettings = table.map(\.name)

  package static let table: [CacheSetting] = [
    .init("ttl", "duration", "7d", "An entry is evicted when it has been unused for this long: 1s to 3650d."),
    .init(
      "size", "size", "no limit",
      "Above this size, the least recently used entries are evicted. free=10% keeps that much of the disk free. "
        + "All parts: high, low, hard, min-age, free, free-inodes."),
    .init(
      "silence", "duration", "off", "After this long without any hit, entries stop aging until the next hit."),
    .init("max-silence", "duration", "no limit", "Entries age again after `silence` has paused them for this long."),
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
}
