import Coordination

/// A lock or a leadership that has been won by either `StoreRoute`. `Tenure` explains the members.
protocol HeldPlace: Sendable {
  var key: [UInt8] { get }
  var fencingToken: Int64 { get }
  var deadline: ContinuousClock.Instant { get }
  var leaseDeadline: ContinuousClock.Instant { get }
  var loss: TenureLoss? { get }
  func untilLost() async throws -> TenureLoss
  func release() async
}

extension Tenure: HeldPlace {}

extension StoreRoute {
  /// Waits for its turn, also while the store is away. A lock and an election have the same keys.
  func win(_ name: String, value: String, _ options: TenureOptions, _ notice: OutageNotice) async throws
    -> any HeldPlace
  {
    switch self {
    case .sidecar(let calls):
      return try await SidecarTenure.win(SidecarLock(name, calls, notice), value: value, options)
    case .etcd(let client):
      return try await client.explainingOutages(by: notice, reading: "\(name)/") {
        try await Election(name, client: client, options: options).campaign(value)
      }
    }
  }
}
