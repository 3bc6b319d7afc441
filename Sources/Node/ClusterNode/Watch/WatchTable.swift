import Keyspace
import NIOCore
import Primitives

/// Publishes applied changes to the watches. `AppliedState`'s lock guards it. A publication only leaves one reference
/// for each event loop while it holds that lock, however many watches there are. The hub of each loop then matches the
/// events against its watches.
package struct WatchTable {
  package let counters: WatchCounters
  private var hubs: [ObjectIdentifier: WatchHub] = [:]
  private var compactRevision: Int64 = 0
  /// Ranges whose watches want previous values, with the number of these watches.
  private var rangesWithPrevious: [KeyRange: Int] = [:]
  /// Keys whose events must contain the previous value. It is changed and used under the lock, so all events that are
  /// applied after a watch begins contain the value. Earlier events come from history.
  package private(set) var keysWithPrevious = KeySelection.none
  /// With more ranges than this, the events of all keys contain the previous value.
  private static let maxRangesWithPrevious = 8

  init(counters: WatchCounters = WatchCounters()) { self.counters = counters }

  /// Returns the hub of an event loop, and creates it at the first call.
  mutating func hub(on eventLoop: any EventLoop, _ applied: AppliedState) -> WatchHub {
    if let hub = hubs[ObjectIdentifier(eventLoop)] { return hub }
    let hub = WatchHub(eventLoop: eventLoop, applied: applied, counters: counters)
    hubs[ObjectIdentifier(eventLoop)] = hub
    return hub
  }

  /// - Parameter change: 1 for a watch that begins, -1 for one that ends.
  mutating func count(_ request: WatchRequest, by change: Int) {
    guard request.wantsPrevious else { return }
    let count = rangesWithPrevious[request.range, default: 0] + change
    rangesWithPrevious[request.range] = count > 0 ? count : nil
    let areFew = rangesWithPrevious.count <= Self.maxRangesWithPrevious
    keysWithPrevious = areFew ? .ranges(Array(rangesWithPrevious.keys)) : .all
  }

  /// Whether published events may still be in use.
  var mayKeepEvents: Bool { !hubs.isEmpty }

  /// Publishes the events of one applied batch: complete revisions, in order, up to the keyspace's `revision`. If the
  /// batch contains a compaction, the watches that want progress reports learn of it after the events.
  package mutating func publish(_ events: [KeyspaceEvent], revision: Int64, compactRevision: Int64) {
    let isCompaction = compactRevision > self.compactRevision
    self.compactRevision = compactRevision
    guard !hubs.isEmpty, !events.isEmpty || isCompaction else { return }
    let batch = PublishedBatch(events: events, revision: revision)
    for hub in hubs.values {
      if hub.inbox.post(batch, compactRevision: isCompaction ? compactRevision : nil) { hub.wake() }
    }
  }

  /// Call it when a later state (a snapshot from another member) has replaced this one. Changes after `revision` were
  /// not published, so the watches read them from history, or end if they are compacted.
  package mutating func skipped(after revision: Int64) {
    for hub in hubs.values where hub.inbox.postGap(from: revision + 1) { hub.wake() }
  }
}

/// Events of complete revisions to be matched against watches.
struct PublishedBatch {
  let events: [KeyspaceEvent]
  /// The keyspace's revision after the events were applied.
  let revision: Int64
  let bytes: Int

  init(events: [KeyspaceEvent], revision: Int64) {
    self.events = events
    self.revision = revision
    bytes = events.reduce(0) { $0 + $1.approximateBytes }
  }
}

extension WatchRequest {
  func wants(_ event: KeyspaceEvent) -> Bool {
    switch event.kind {
    case .put: !filtersPuts
    case .delete: !filtersDeletes
    }
  }
}
