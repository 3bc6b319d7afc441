import Primitives

/// What a service is doing, in words for people.
package enum ServiceActivity: Hashable, Sendable {
  /// The text changes as long as the start makes progress.
  case starting(String)
  /// Only others can end this: the other members, the cluster, the sidecar.
  case waiting(String)
  case serving(String)

  var text: String {
    switch self {
    case .starting(let text), .waiting(let text), .serving(let text): text
    }
  }
}

/// Decides what systemd is told about a service, and when the log mentions that the start takes long.
package struct SystemdReport: Sendable {
  package enum Output: Hashable, Sendable {
    case tell(SystemdMessage)
    /// The start has taken this long, and is doing this.
    case log(String, milliseconds: Int64)
  }

  /// A start that takes longer is mentioned in the log.
  package static let longStartMilliseconds: Int64 = 2_000
  package static let repeatMilliseconds: Int64 = 10_000
  /// A service that only waits for others counts as ready after this time. Otherwise systemd would restart it again and
  /// again, and would start nothing that is ordered after it.
  package static let longestWaitMilliseconds: Int64 = 30_000
  /// The time until the next sign of progress. It is longer than `longestWaitMilliseconds`.
  package static let extensionMilliseconds: Int64 = 60_000

  private let begunAt: MonotonicTime
  private var nextLogAt: MonotonicTime
  private var waitsSince: MonotonicTime?
  /// The status that systemd shows.
  private var told: String?
  /// Why the last reload was refused.
  private var reloadFault: String?
  /// A reload was announced, and its end was not.
  private var isReloading = false
  private var hasReloaded = false
  package private(set) var isReady = false

  package init(at now: MonotonicTime) {
    begunAt = now
    nextLogAt = now.advanced(byMilliseconds: Self.longStartMilliseconds)
  }

  /// Call it about once a second during the start, and less often later.
  package mutating func look(at activity: ServiceActivity, now: MonotonicTime) -> [Output] {
    let status = activity.text + (reloadFault.map { "; the last reload was refused: \($0)" } ?? "")
    if hasReloaded || !isReady && isReady(activity, at: now) {
      hasReloaded = false
      isReady = true
      told = status
      return [.tell(.ready(status))]
    }
    var outputs: [Output] = []
    if status != told {
      told = status
      let extensionMilliseconds = Self.extensionMilliseconds
      outputs.append(
        .tell(isReady ? .status(status) : .progress(status, extensionMilliseconds: extensionMilliseconds)))
    }
    if !isReady, now >= nextLogAt {
      nextLogAt = now.advanced(byMilliseconds: Self.repeatMilliseconds)
      outputs.append(.log(activity.text, milliseconds: now.milliseconds - begunAt.milliseconds))
    }
    return outputs
  }

  private mutating func isReady(_ activity: ServiceActivity, at now: MonotonicTime) -> Bool {
    switch activity {
    case .serving: return true
    case .starting:
      waitsSince = nil
      return false
    case .waiting:
      let start = waitsSince ?? now
      waitsSince = start
      return now >= start.advanced(byMilliseconds: Self.longestWaitMilliseconds)
    }
  }

  /// Nil before the service is ready: systemd then waits for the start, not for a reload.
  package mutating func reloading(at now: MonotonicTime) -> SystemdMessage? {
    guard isReady else { return nil }
    isReloading = true
    return .reloading(atNanoseconds: now.nanoseconds)
  }

  /// The next `look` reports the end of the reload.
  /// - Parameter fault: why nothing was changed; nil if the configuration is in use.
  package mutating func reloaded(fault: String?) {
    reloadFault = fault
    hasReloaded = isReloading
    isReloading = false
  }
}
