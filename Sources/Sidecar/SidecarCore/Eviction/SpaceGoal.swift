import SpaceRule

/// What one round of evictions has to reach.
package enum SpaceGoal: Sendable {
  /// `bytes` is what the cache counts towards its marks.
  case size(cache: String, bytes: Int64, SizeMarks)
  case disk(DiskShortage)

  /// A disk may lack up to `Int64.max`, and an order adds a reserve to its need.
  private static let maxNeed: Int64 = .max / 4

  package var caches: [String] {
    switch self {
    case .size(let cache, _, _): [cache]
    case .disk(let shortage): shortage.neededBytes.keys.sorted()
    }
  }

  package var limit: SpaceLimit {
    guard let shortage else { return .size }
    return shortage.resource == .bytes ? .freeBytes : .freeInodes
  }

  package var countsEntries: Bool { shortage?.countsEntries == true }

  var shortage: DiskShortage? { if case .disk(let shortage) = self { shortage } else { nil } }

  /// In the unit of `Victim.sizeBytes`.
  func lack(of cache: String) -> Int64 {
    switch self {
    case .size(_, let bytes, let marks): max(0, bytes &- marks.lowBytes)
    case .disk(let shortage): shortage.neededBytes[cache] ?? 0
    }
  }

  /// What an `IdleOrder` of this cache must have for it.
  package func need(of cache: String) -> IdleOrder.Need {
    var need = IdleOrder.Need()
    let amount = min(lack(of: cache), Self.maxNeed)
    need.amount.bytes = amount
    guard case .disk(let shortage) = self else { return need }
    if shortage.countsEntries { need.amount = EntryAmount(entries: amount) }
    need.mostUnsized = Int64(clamping: min(shortage.mostUnsized, Int(Int32.max)))
    return need
  }

  /// What is left to free, in the unit of `Victim.sizeBytes`.
  package func rest(of plan: SpaceSelection.Plan) -> Int64 {
    switch self {
    case .size(_, let bytes, let marks): bytes &- (plan.isAlarming && plan.isCertain ? marks.hardBytes : marks.lowBytes)
    case .disk(let shortage): shortage.neededBytes.values.max() ?? 0
    }
  }

  /// Takes what has been evicted, in the same unit. `unsizedCount` of those entries had no size.
  package mutating func note(freed: Int64, unsizedCount: Int) {
    switch self {
    case .size(let cache, let bytes, let marks):
      let left = bytes &- freed
      self = .size(cache: cache, bytes: left, left > marks.highBytes ? marks : marks.whileShrinking)
    case .disk(var shortage):
      shortage.neededBytes = shortage.neededBytes.mapValues { max(0, $0 &- freed) }
      shortage.hardMarkBytes = shortage.hardMarkBytes.mapValues { max(0, $0 &- freed) }
      shortage.mostUnsized = max(0, shortage.mostUnsized - unsizedCount)
      self = .disk(shortage)
    }
  }
}
