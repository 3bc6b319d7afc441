import SidecarCore

/// The kinds of events that a subscriber can choose with `kinds=`.
package enum EventKind: String, Hashable, Sendable, CaseIterable {
  /// Evictions, and the `cancel` events that take them back.
  case evict
  case pipelineCancel = "pipeline-cancel"
  case confirmTimeout = "confirm-timeout"
  case confirmResolved = "confirm-resolved"
  case service

  /// What a subscriber gets that names neither kinds nor a cache.
  package static let usual: Set<EventKind> = [.evict, .pipelineCancel, .confirmTimeout, .confirmResolved]

  package init(_ notice: EngineNotice) {
    switch notice {
    case .pipelineCancel: self = .pipelineCancel
    case .confirmTimeout: self = .confirmTimeout
    case .confirmResolved: self = .confirmResolved
    case .service: self = .service
    }
  }
}
