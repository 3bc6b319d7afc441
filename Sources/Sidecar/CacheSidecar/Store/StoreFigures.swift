import SidecarCore

package struct StoreFigures: Sendable {
  /// The store's own metrics.
  package var gauges: [StoreGauge]
  /// How much of its quota the store uses; nil if that is unknown, or if there is no limit.
  package var space: StoreSpace?
  /// See `NodeHandle.isStateBlocked`.
  package var isStateBlocked: Bool
  /// Why an etcd has refused the last write of this sidecar.
  package var refusedWrite: String?

  package init(gauges: [StoreGauge] = [], space: StoreSpace? = nil, isStateBlocked: Bool = false) {
    self.isStateBlocked = isStateBlocked
    self.gauges = gauges
    self.space = space
  }
}

package struct StoreGauge: Sendable {
  package var name: String
  package var help: String
  package var isCounter: Bool
  package var value: Int64

  package init(_ name: String, _ help: String, isCounter: Bool = false, _ value: Int64) {
    self.name = name
    self.help = help
    self.isCounter = isCounter
    self.value = value
  }
}

/// A store that runs in this process, as `/v1/store` shows it. The sidecar itself does not use this.
package protocol LocalStore: Sendable {
  func overview() async -> StoreOverview
  /// The leases by the time that they have left, in bins of equal width. The cost grows with their number: ask seldom.
  func leasesByTime() -> (bins: [Int64], binMilliseconds: Int64)
}

package struct StoreOverview: Sendable {
  /// `lag` counts log entries. It and the silence are nil if this member does not know them.
  package typealias Member = (
    id: UInt64, name: String, isLeader: Bool, isLearner: Bool, isSelf: Bool, lag: UInt64?, silentMilliseconds: Int64?
  )

  package var members: [Member] = []
  package var term: UInt64 = 0
  package var revision: Int64 = 0
  package var usedBytes: Int64 = 0
  /// Nil without a limit.
  package var quotaBytes: Int64?
  /// `kind` is etcd's name.
  package var alarms: [(kind: String, member: UInt64)] = []

  package init() {}
}
