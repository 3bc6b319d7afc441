import DeliveryCore

/// What a cache whose set-up is not finished still lacks.
extension Checkup.Cache {
  /// Nil if a minimum of free space can be kept, or if only another sidecar could tell.
  package var warningOfUnmeasuredDisk: String? {
    let mayBeMeasured: Bool = subscribers.contains { subscriber in
      subscriber.isConnected ? subscriber.janitor?.disk != nil : subscriber.isElsewhere
    }
    guard !mayBeMeasured, !hasTemporaryRoots else { return nil }
    return "nothing measures the disk of \(name) now, so a minimum of free space evicts nothing. "
      + "Set a size instead, as in `leasehold set size=100GB`, or \(JanitorDiagnosis.diskReport(of: self))"
  }

  /// Whether one of the cache's callbacks has had a listener.
  var hasSubscribedCallback: Bool { subscribers.contains { SubscriberRole($0.name).callback != nil } }

  /// Whether the oldest pending eviction waits for no subscriber, and so for a callback that has yet to subscribe.
  var hasEvictionForFirstCallback: Bool {
    guard !hasSubscribedCallback, let oldest = owedMilliseconds else { return false }
    return subscribers.allSatisfy { subscriber in
      switch subscriber.backlog {
      case .caughtUp: true
      case .oldest(let waited): waited < oldest
      case .unknown: false
      }
    }
  }
}
