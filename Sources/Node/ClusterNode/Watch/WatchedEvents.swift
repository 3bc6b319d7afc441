import Keyspace

/// Events for the watches of one range. All of them share this object, so that preparing the events, above all encoding
/// them, is done once. Bound to the event loop whose hub created it.
package final class WatchedEvents {
  /// Complete revisions, ascending; not empty.
  package let events: [KeyspaceEvent]
  /// The keyspace's revision when the events were read.
  package let revision: Int64
  /// The events as the etcd service has encoded them.
  var encoded = EncodedWatchEvents()

  package init(_ events: [KeyspaceEvent], revision: Int64) {
    precondition(!events.isEmpty, "watches are not told of nothing")
    self.events = events
    self.revision = revision
  }

  var firstRevision: Int64 { events[0].record.modRevision }
  var lastRevision: Int64 { events[events.count - 1].record.modRevision }

  /// The events for a watch that begins at `revision`; nil if there are none.
  func from(_ revision: Int64) -> WatchedEvents? {
    if revision <= firstRevision { return self }
    guard let start = events.firstIndex(where: { $0.record.modRevision >= revision }) else { return nil }
    return WatchedEvents(Array(events[start...]), revision: self.revision)
  }
}

extension [KeyspaceEvent] {
  /// Returns the events as watches receive them. As in etcd, the previous value is the one before the revision, not one
  /// that the same transaction put earlier. The events must be complete revisions in order.
  func withPreviousOfEarlierRevisions() -> [KeyspaceEvent] {
    guard contains(where: \.followsItsOwnRevision) else { return self }
    var events = self
    for index in indices where self[index].followsItsOwnRevision {
      let record = self[index].record
      let sameRevision = self[..<index].reversed().prefix { $0.record.modRevision == record.modRevision }
      events[index].previous = sameRevision.last { $0.record.key == record.key }?.previous
    }
    return events
  }
}

extension KeyspaceEvent {
  fileprivate var followsItsOwnRevision: Bool { previous?.modRevision == record.modRevision }

  /// Approximate size of an event in a queue: its bytes and the overhead of the encoding.
  var approximateBytes: Int {
    record.key.count + record.value.count + (previous.map { $0.key.count + $0.value.count } ?? 0) + 64
  }
}
