import Keyspace
import Primitives
import SidecarCore

/// A store in which each entry has a lease of its own, whose deadline survives restarts and changes of the leader.
/// Renewing an entry renews its lease, and transitions that are committed together see each other's effects.
package protocol LeasePerEntryStore: SidecarStore {
  /// Renews leases and returns after the commit. The result has the granted TTL of each in ms, 0 if the lease is gone.
  func renew(_ leases: [LeaseID]) async throws(SidecarStoreError) -> [Int64]

  /// Returns the remaining time and the granted TTL of each lease, in ms; nil if the lease is gone.
  func timeToLive(_ leases: [LeaseID]) async throws(SidecarStoreError) -> [LeaseTime?]

  /// Revokes leases and deletes the keys that are attached to them.
  func revoke(_ leases: [LeaseID]) async throws(SidecarStoreError)
}

extension LeasePerEntryStore {
  package var maxFollowers: Int { Limits.maxJournalChunkItems }
  package var maxWalkPage: Int64 { WalkPage.firstRecords }
  package var followersSeeEachOther: Bool { true }
  package var canStoreUse: Bool { due != nil }
  package var overdue: (any OverdueMarkers)? { nil }
  package func overdueMilliseconds(of lease: LeaseID) -> Int64 { 0 }

  package var gauges: [StoreGauge] { [] }
  package func maintain() async {}
  package func mayHaveLostDeletes(since revision: Int64) async throws(SidecarStoreError) -> Bool { false }

  package func prepare(_ layout: StoreLayout) async throws(SidecarStoreError) { try await refuseSharedLeases(layout) }

  func refuseSharedLeases(_ layout: StoreLayout) async throws(SidecarStoreError) {
    guard try await get([layout.clock])[0] == nil else {
      throw .refused(
        "the entries under \(layout.prefix) share leases, as a sidecar on an etcd cluster keeps them: "
          + "take another --sidecar-prefix")
    }
  }

  package func commit(
    lead: Transition, followers: [Transition], proof: Comparison
  ) async throws(SidecarStoreError) -> [TransitionOutcome] {
    try await commit([lead] + followers)
  }

  package func renew(_ renewals: [MarkerRenewal]) async throws(SidecarStoreError) -> [RenewalOutcome] {
    try await renew(renewals.map(\.renewal.lease)).map { $0 > 0 ? .renewed : .gone }
  }

  package func timeLeft(_ markers: [MarkerLease]) async throws(SidecarStoreError) -> [LeaseTime?] {
    try await timeToLive(markers.map(\.lease))
  }

  package func openSession(ttlMilliseconds: Int64) async throws(SidecarStoreError) -> LeaseID {
    let lease = FreshLease.pick()
    let granting = Transition(grants: [EntryLease(id: lease, ttlMilliseconds: ttlMilliseconds)])
    guard case .done = try await commit([granting])[0] else { throw .unavailable("the lease's ID is taken") }
    return lease
  }

  package func keepSession(_ lease: LeaseID) async throws(SidecarStoreError) -> Bool {
    try await renew([lease])[0] > 0
  }

  package func endSession(_ lease: LeaseID) async throws(SidecarStoreError) { try await revoke([lease]) }
}
