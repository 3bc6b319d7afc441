/// The events that wait for one subscriber.
package struct EventBacklog: Hashable, Sendable {
  package var evictions: Int64 = 0
  package var cancels: Int64 = 0
  /// The other events of a CI engine.
  package var others: Int64 = 0
  /// When the oldest event of a CI engine was written, in milliseconds since 1970.
  package var oldestMilliseconds: Int64?
  /// False if only a part of the journal was read.
  package var isWhole = true

  package init() {}

  package mutating func add(_ kind: EventKind, atMilliseconds time: Int64?) {
    if kind == .pipelineCancel { cancels += 1 } else { others += 1 }
    oldestMilliseconds = oldestMilliseconds ?? time
  }
}
