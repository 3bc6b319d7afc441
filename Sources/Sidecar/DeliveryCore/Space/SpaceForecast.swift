import Primitives
import SidecarCore
import SpaceRule

/// What the limits on space will delete at once in the stores of one process, for a preview.
package struct SpaceForecast: Sendable {
  package struct Outcome: Sendable {
    package let decision: SpacePlan.Decision
    /// How much the disk would still lack of its minimum without all entries that can be deleted.
    package let lackingBytes: Int64?
  }

  private struct Part {
    let cache: String
    let store: SpacePlan.Store
    let policy: CachePolicy
    let disk: JanitorReport.Disk?
  }

  private var parts: [Part] = []

  package init() {}

  /// A store for the entries that do not expire at once.
  package static func store(under policy: CachePolicy) -> SpacePlan.Store {
    var store = SpacePlan.Store()
    store.sizeLimit = policy.ownSize?.limit
    store.minAgeMilliseconds = policy.freeSpace?.minAgeMilliseconds ?? 0
    return store
  }

  package mutating func add(_ store: SpacePlan.Store, of policy: CachePolicy, on disk: JanitorReport.Disk?) {
    parts.removeAll { $0.cache == policy.name }
    parts.append(Part(cache: policy.name, store: store, policy: policy, disk: disk))
  }

  /// Nil if the cache has not been added.
  package func outcome(for cache: String, now: Int64) -> Outcome? {
    guard let own = parts.first(where: { $0.cache == cache }) else { return nil }
    let onDisk = [own] + parts.filter { $0.cache != cache && $0.disk != nil && $0.disk?.id == own.disk?.id }
    let freeBytes = own.disk?.freeBytes ?? 0
    let totalBytes = own.disk?.totalBytes ?? 0
    let stores = onDisk.map { part in
      let missing = DiskBook.missing(for: part.policy.freeSpace, available: freeBytes, total: totalBytes)
      var store = part.store
      store.missing.diskBytes = missing.amount
      store.slack.diskBytes = missing.slack
      store.missingOfHardMark.diskBytes = missing.ofHardMark
      return store
    }
    let plan = SpacePlan(for: stores, now: now)
    return Outcome(decision: plan.decisions[0], lackingBytes: plan.unreachable[.bytes])
  }
}
