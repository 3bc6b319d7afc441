import ClusterNode
import Keyspace
import Primitives

/// The watches of a `StandInNode`. Its owner passes on the events of each change, under the lock of its state.
package struct StandInWatches: Sendable {
  private var open: [(request: WatchRequest, sink: any WatchSink)] = []

  package init() {}

  /// Begins with the history, as a node does.
  package mutating func add(_ request: WatchRequest, _ sink: any WatchSink, in keyspace: Keyspace) {
    do {
      let past = try keyspace.history(
        from: request.startRevision, in: request.range, wantsPrevious: false, limit: .max, maxBytes: .max)
      Self.tell(past.events, request, sink, areNew: false)
      open.append((request, sink))
    } catch {
      sink.compacted(watch: request.id, compactRevision: keyspace.compactRevision, revision: keyspace.revision)
    }
  }

  package mutating func remove(_ sink: any WatchSink) { open.removeAll { $0.sink === sink } }

  package func publish(_ events: [KeyspaceEvent]) {
    for (request, sink) in open { Self.tell(events, request, sink, areNew: true) }
  }

  /// Ends every watch, as a compaction does.
  package mutating func breakAll() {
    for (request, sink) in open { sink.compacted(watch: request.id, compactRevision: 0, revision: 0) }
    open = []
  }

  private static func tell(_ events: [KeyspaceEvent], _ request: WatchRequest, _ sink: any WatchSink, areNew: Bool) {
    let wanted = events.filter { event in
      request.range.contains(event.record.key) && event.record.modRevision >= request.startRevision
        && request.filter?.wants(event, areNew) ?? true
    }
    if let last = wanted.last { sink.events(watch: request.id, wanted, revision: last.record.modRevision) }
  }
}

/// A session with one watch, which is all that a sidecar's store opens.
package final class StandInSession: WatchSession {
  private let start: (WatchRequest) -> Void
  private let end: () -> Void

  package init(start: @escaping (WatchRequest) -> Void, end: @escaping () -> Void) {
    self.start = start
    self.end = end
  }

  package func create(_ request: WatchRequest) -> Int64 {
    start(request)
    return request.startRevision
  }

  package func close() { end() }
  package func cancel(_ id: Int64) { end() }
  package func resume() {}
  package func requestProgress() { preconditionFailure("not a sidecar's request") }
  package func toldThrough(_ id: Int64) -> Int64? { preconditionFailure("not a sidecar's request") }
}
