import CacheSidecar
import Coordination
import EtcdClient
import LeaseholdNodeAccess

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
  /// The oldest key below `NAME/`.
  enum Holder {
    case candidate(key: String, value: String)
    case otherKey
  }

  /// Nil if the lock is free.
  func holder(of name: String) async throws -> Holder? {
    switch self {
    case .sidecar(let calls):
      let holder = try await SidecarLock(name, calls, OutageNotice("cannot name the holder of \(name)")).holder()
      guard holder.token != 0 else { return nil }
      return holder.key.map { .candidate(key: $0, value: holder.value ?? "") } ?? .otherKey
    case .etcd(let client):
      var request = EtcdClient.RangeRequest(.prefix("\(name)/"), limit: 1)
      request.sort = .init(by: .createRevision)
      guard let oldest = try await client.range(request).keyValues.first else { return nil }
      let key = String(decoding: oldest.key, as: UTF8.self)
      guard let lease = oldest.lease, key.hasSuffix("/\(Locks.id(of: lease.rawValue))") else { return .otherKey }
      return .candidate(key: key, value: String(decoding: oldest.value, as: UTF8.self))
    }
  }

  /// Waits for its turn, also while the store is away. A lock and an election have the same keys.
  func win(
    _ name: String, value: String, _ options: TenureOptions, _ notice: OutageNotice,
    onWait: @escaping @Sendable () async -> Void
  ) async throws -> any HeldPlace {
    switch self {
    case .sidecar(let calls):
      return try await SidecarTenure.win(SidecarLock(name, calls, notice), value: value, options, onWait: onWait)
    case .etcd(let client):
      return try await client.explainingOutages(by: notice, reading: "\(name)/") {
        try await Election(name, client: client, options: options).campaign(value, onWait: onWait)
      }
    }
  }
}
