import SpaceRule

/// The build cache of a container engine. The engine's janitor and the plan for its disk take turns with it while that disk
/// is short. Times are on the monotonic clock.
package enum BuildCache: Hashable, Sendable {
  /// A part that the engine could prune.
  package struct Record: Hashable, Sendable {
    package let usedAtMilliseconds: Int64
    package let bytes: Int64

    package init(usedAtMilliseconds: Int64, bytes: Int64) {
      self.usedAtMilliseconds = usedAtMilliseconds
      self.bytes = bytes
    }

    package func rank() -> UseOrder.Rank { .init(usedMilliseconds: usedAtMilliseconds, name: 0) }
  }

  /// No plan for the disk can be made before the janitor has listed it.
  case unlisted
  case listed([Record])
  /// A plan has taken the records that were last used up to this time, and the janitor has to prune them.
  case due(usedUntilMilliseconds: Int64)

  package var isWaitingForJanitor: Bool { if case .listed = self { false } else { true } }

  package var records: [Record] { if case .listed(let records) = self { records } else { [] } }
}

extension [BuildCache.Record] {
  /// The time up to which the records have to be pruned; nil if the plan takes none.
  package func lastUse(takenBy decision: SpacePlan.Decision) -> Int64? {
    filter { decision.takes($0.rank()) }.map(\.usedAtMilliseconds).max()
  }
}
