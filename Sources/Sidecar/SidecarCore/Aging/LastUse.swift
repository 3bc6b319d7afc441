/// A moment by the store's clock, which decides about deadlines, and by the wall clock, which people and janitors read.
package struct StoreMoment: Hashable, Sendable {
  package var storeMilliseconds: Int64
  /// Since 1970.
  package var wallMilliseconds: Int64

  package init(store: Int64, wall: Int64) {
    storeMilliseconds = store
    wallMilliseconds = wall
  }
}

/// The last use of an entry that was written to the store.
package struct LastUse: Hashable, Sendable {
  package var at: StoreMoment
  /// Hits wrote nothing for this long after it, so the very last use may be later by as much.
  package var windowMilliseconds: Int64

  package init(at: StoreMoment, windowMilliseconds: Int64) {
    self.at = at
    self.windowMilliseconds = windowMilliseconds
  }
}
