/// Decides when each lease is renewed and how long it lives. Uses neither a clock nor a connection.
///
/// A lease is renewed every third of its TTL, or at the interval that its holder has chosen. A confirmed TTL counts
/// from the time at which the renewal was sent, so the deadline here is never later than the server's. Each lease has
/// at most one open renewal.
package struct LeaseKeeper {
  package typealias Instant = ContinuousClock.Instant

  package struct Work: Equatable {
    /// Leases to renew now.
    package var ask: [EtcdClient.LeaseID] = []
    /// Leases whose deadline, less the margin, has passed without a confirmation.
    package var overdue: [EtcdClient.LeaseID] = []
    /// Set if renewals have waited too long for their answers: how long the latest of them has waited.
    package var stuckFor: Duration?
    /// Whether the stream is stuck. Either the member has failed, or it is an etcd that is expiring a lease, which
    /// delays all renewals after it.
    package var isStuck: Bool { stuckFor != nil }

    package init(
      ask: [EtcdClient.LeaseID] = [], overdue: [EtcdClient.LeaseID] = [], stuckFor: Duration? = nil
    ) {
      self.ask = ask
      self.overdue = overdue
      self.stuckFor = stuckFor
    }
  }

  package enum Answer: Equatable {
    case renewed(until: Instant)
    case gone
    /// The lease is not kept here (any more), or no renewal is open.
    case unknown
  }

  private struct Entry {
    var ttl: Duration
    var deadline: Instant
    var margin: Duration
    /// The time between two renewals; nil for a third of the TTL.
    var renewal: Duration?
    var nextAsk: Instant
    /// When the open renewal was sent; nil if there is none.
    var askedAt: Instant?
    /// Renewals since the last confirmation. Leases with more failed ones are renewed after the others.
    var tries = 0

    var interval: Duration { min(renewal ?? ttl / 3, ttl) }
  }

  /// The shortest wait after which the stream counts as stuck.
  private static let minStuck = Duration.seconds(1)

  private var entries: [EtcdClient.LeaseID: Entry] = [:]

  package init() {}

  package var isEmpty: Bool { entries.isEmpty }

  package mutating func keep(
    _ id: EtcdClient.LeaseID, ttl: Duration, deadline: Instant, margin: Duration, renewal: Duration? = nil
  ) {
    if var entry = entries[id] {
      entry.margin = max(entry.margin, margin)
      if let other = entry.renewal { entry.renewal = renewal.map { min($0, other) } }
      entry.deadline = max(entry.deadline, deadline)
      entries[id] = entry
    } else {
      // The deadline is one TTL after the grant was requested.
      let asked = deadline.advanced(by: .zero - ttl)
      var entry = Entry(ttl: ttl, deadline: deadline, margin: margin, renewal: renewal, nextAsk: asked)
      entry.nextAsk = asked.advanced(by: entry.interval)
      entries[id] = entry
    }
  }

  package mutating func drop(_ id: EtcdClient.LeaseID) { entries[id] = nil }

  mutating func removeAll() -> [EtcdClient.LeaseID] {
    defer { entries = [:] }
    return Array(entries.keys)
  }

  /// Returns everything that is due. Overdue leases are removed, and the leases in `ask` count as asked.
  package mutating func work(at now: Instant, isStreamOpen: Bool) -> Work {
    var work = Work()
    for (id, entry) in entries {
      if now >= entry.deadline.advanced(by: .zero - entry.margin) {
        work.overdue.append(id)
      } else if let asked = entry.askedAt {
        let wait = now - asked
        if wait >= Self.patience(entry) { work.stuckFor = min(work.stuckFor ?? wait, wait) }
      } else if isStreamOpen, now >= entry.nextAsk {
        work.ask.append(id)
      }
    }
    for id in work.overdue { entries[id] = nil }
    work.ask.sort { left, right in
      let (a, b) = (entries[left]!, entries[right]!)
      return (a.tries, a.deadline, left.rawValue) < (b.tries, b.deadline, right.rawValue)
    }
    for id in work.ask {
      entries[id]!.askedAt = now
      entries[id]!.tries += 1
    }
    return work
  }

  /// - Parameter ttl: the TTL from the server; zero means that the lease does not exist.
  package mutating func answered(_ id: EtcdClient.LeaseID, ttl: Duration) -> Answer {
    guard var entry = entries[id] else { return .unknown }
    guard ttl > .zero else {
      entries[id] = nil
      return .gone
    }
    guard let asked = entry.askedAt else { return .unknown }
    entry.ttl = ttl
    entry.deadline = max(entry.deadline, asked.advanced(by: ttl))
    entry.nextAsk = asked.advanced(by: entry.interval)
    entry.askedAt = nil
    entry.tries = 0
    entries[id] = entry
    return .renewed(until: entry.deadline)
  }

  /// Answers may have been lost, so the open renewals are sent again as soon as there is a stream.
  package mutating func streamLost(at now: Instant) {
    for (id, entry) in entries where entry.askedAt != nil {
      entries[id]!.askedAt = nil
      entries[id]!.nextAsk = now
    }
  }

  /// When `work` must be called next; nil without leases.
  package func nextMoment(isStreamOpen: Bool) -> Instant? {
    var next: Instant?
    for entry in entries.values {
      var moment = entry.deadline.advanced(by: .zero - entry.margin)
      if let asked = entry.askedAt {
        moment = min(moment, asked.advanced(by: Self.patience(entry)))
      } else if isStreamOpen {
        moment = min(moment, entry.nextAsk)
      }
      next = min(next ?? moment, moment)
    }
    return next
  }

  /// How long an answer may take. The later a lease is renewed, the shorter this is.
  private static func patience(_ entry: Entry) -> Duration {
    guard let renewal = entry.renewal else { return max(minStuck, entry.ttl / 3) }
    return max(minStuck, min(entry.ttl, entry.ttl - renewal - entry.margin) / 3)
  }
}
