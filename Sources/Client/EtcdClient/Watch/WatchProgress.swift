import EtcdAPI

/// Tracks how far one watch has come, and assembles whole revisions. A server may split a revision into fragments, and
/// a connection may break at any point.
package struct WatchProgress {
  /// The first revision that has not been delivered; nil if the watch begins when the server creates it.
  package private(set) var nextRevision: Int64?
  /// Events of an incomplete revision.
  private var partial: [EtcdEvent] = []
  /// Bytes of the incomplete revision.
  private(set) var partialBytes = 0

  /// - Parameter startRevision: as in etcd, 0 and negative values mean "from now on".
  package init(startRevision: Int64?) { nextRevision = startRevision.flatMap { $0 > 0 ? $0 : nil } }

  /// Saturates, because a server may send any number.
  private static func next(after revision: Int64) -> Int64 { revision == .max ? .max : revision + 1 }

  /// The server has created the watch. `revision` is the store's revision at that time.
  package mutating func made(at revision: Int64) {
    if nextRevision == nil { nextRevision = Self.next(after: max(0, revision)) }
  }

  /// Nothing more has happened up to `revision`. Returns false if that is older than the known progress.
  package mutating func advanced(to revision: Int64) -> Bool {
    let after = Self.next(after: revision)
    guard partial.isEmpty, let next = nextRevision, after >= next else { return false }
    nextRevision = after
    return true
  }

  /// - Parameter isFragment: more of the server's response follows, possibly more of the last revision.
  /// - Returns: events of whole revisions that have not been delivered yet.
  package mutating func take(_ events: [EtcdEvent], bytes: Int, isFragment: Bool) -> [EtcdEvent] {
    var whole = partial
    var floor = max(whole.last?.kv.modRevision ?? 0, nextRevision ?? 0)
    for event in events where event.kv.modRevision >= floor {
      // Skips events whose revision is lower than that of the event before.
      floor = event.kv.modRevision
      whole.append(event)
    }
    let heldBytes = partialBytes
    partial = []
    partialBytes = 0
    if isFragment, let last = whole.last?.kv.modRevision {
      let cut = whole.lastIndex { $0.kv.modRevision != last }.map { $0 + 1 } ?? 0
      // This includes the bytes of events that are delivered now, so it is an upper bound.
      partialBytes = cut == 0 ? heldBytes + bytes : bytes
      partial = Array(whole[cut...])
      whole.removeSubrange(cut...)
    }
    if let last = whole.last?.kv.modRevision { nextRevision = Self.next(after: last) }
    return whole
  }

  /// The stream has broken. The server will send the incomplete revision again.
  package mutating func interrupted() {
    partial = []
    partialBytes = 0
  }
}
