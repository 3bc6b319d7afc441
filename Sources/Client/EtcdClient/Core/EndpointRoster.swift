import NIOCore
import Primitives

/// Selects the member to dial next, and when. A member that has failed pauses for a time that doubles with each
/// failure. Of the others, the next in the list is chosen. The first one is random, so that many clients spread over
/// the members.
package struct EndpointRoster {
  package struct Choice: Equatable {
    package var index: Int
    /// Nil to dial at once.
    package var notBefore: NIODeadline?

    package init(index: Int, notBefore: NIODeadline? = nil) {
      self.index = index
      self.notBefore = notBefore
    }
  }

  private struct Record {
    var failures = 0
    var notBefore: NIODeadline?
  }

  let endpoints: [EtcdEndpoint]
  private let pauses: Pauses
  private var records: [Record]
  /// The index at which the search for the next endpoint begins.
  private var cursor: Int

  package init(_ endpoints: [EtcdEndpoint], pauses: Pauses, first: Int) {
    precondition(!endpoints.isEmpty, "a client without endpoints")
    self.endpoints = endpoints
    self.pauses = pauses
    records = Array(repeating: Record(), count: endpoints.count)
    cursor = first % endpoints.count
  }

  var hasAlternatives: Bool { endpoints.count > 1 }

  package func next(at now: NIODeadline) -> Choice {
    var soonest: Choice?
    for step in endpoints.indices {
      let index = (cursor + step) % endpoints.count
      guard let notBefore = records[index].notBefore, notBefore > now else { return Choice(index: index) }
      if let known = soonest?.notBefore, known <= notBefore { continue }
      soonest = Choice(index: index, notBefore: notBefore)
    }
    return soonest!
  }

  /// Records that the endpoint could not be used: it cannot be reached, or it has no leader.
  /// - Parameter chance: a random number from 0 to 1.
  package mutating func failed(_ index: Int, at now: NIODeadline, chance: Double) {
    records[index].failures += 1
    records[index].notBefore = now + pauses.pause(after: records[index].failures, chance: chance)
    cursor = (index + 1) % endpoints.count
  }

  /// Ends the pauses of all endpoints.
  mutating func forgive() { for index in records.indices { records[index].notBefore = nil } }

  /// The endpoint has worked for a while, so its earlier failures are forgotten.
  package mutating func worked(_ index: Int) { records[index] = Record() }
}

/// Pauses that double up to a maximum. Each is reduced randomly to 50–100 %.
package struct Pauses: Sendable {
  var first: TimeAmount
  var max: TimeAmount

  package init(_ policy: EtcdClientConfiguration.RetryPolicy) {
    first = TimeAmount(policy.firstPause)
    max = TimeAmount(policy.maxPause)
  }

  /// - Parameters:
  ///   - failures: the number of failures so far, at least 1.
  ///   - chance: a random number from 0 to 1.
  package func pause(after failures: Int, chance: Double) -> TimeAmount {
    let whole = Backoff.doubled(first.nanoseconds, times: failures - 1, upTo: max.nanoseconds)
    return .nanoseconds(Int64(Double(whole) * (0.5 + chance / 2)))
  }
}
