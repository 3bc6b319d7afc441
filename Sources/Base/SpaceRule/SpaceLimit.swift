/// A limit for which entries go before their TTL ends. The names are those in the setting `size`, and are stored.
package enum SpaceLimit: String, Hashable, Sendable, CaseIterable {
  case size = "high"
  case freeBytes = "free"
  case freeInodes = "free-inodes"
}
