import CacheSidecar
import Keyspace
import Primitives
import SidecarCore
import StateMachine

/// Turns pairs into single records, as `PairConversion` says.
extension NodeStore {
  /// The pause after a pass: other sidecars may have been creating pairs.
  private static let passPauseMilliseconds: Int64 = 60_000
  private static let formPauseMilliseconds: Int64 = 1_000

  /// Runs until cancelled, or until something fails.
  package func convertEntries() async throws {
    // A record that does not last would end with the marker's lease.
    while form == .pair { try await clock.pause(Self.formPauseMilliseconds) }
    while true {
      var pages = StorePages(.prefix(layout.allMarkers), of: self, limit: limits.maxEvictions)
      while let markers = try await pages.next() { try await convert(markers) }
      try await clock.pauseBetweenPolls(Self.passPauseMilliseconds)
    }
  }

  /// Puts live records that were written for a lease and have none on new ones, for their whole time. Call it when
  /// records were copied into this node without their leases, as `etcdctl make-mirror` does: otherwise all of them would
  /// be evicted.
  func grantAgain() async throws(SidecarStoreError) {
    var pages = StorePages(.prefix(layout.allRecords), of: self, limit: limits.maxEvictions)
    while let records = try await pages.next() {
      var transitions: [Transition] = []
      for stored in records where stored.lease == 0 {
        // A scan reports records that cannot be decoded.
        guard let (record, marker) = try? EntryRecord.decode(stored.value), record.state == .live,
          let granted = marker?.grantedMilliseconds, granted > 0
        else { continue }
        let lease = leaseNumbers.next()
        transitions.append(
          Transition(
            comparisons: [.isAt(stored.key, revision: stored.modRevision)],
            grants: [EntryLease(id: lease, ttlMilliseconds: granted)],
            operations: [.put(PutRequest(stored.key, stored.value, lease: lease))]))
      }
      // One that changes meanwhile is in use by another sidecar, which has done the same.
      if !transitions.isEmpty { _ = try await commit(transitions) }
    }
  }

  /// An entry that changes meanwhile is left to the next pass.
  private func convert(_ markers: [KeyRecord]) async throws(SidecarStoreError) {
    let names = markers.map { layout.entry(of: $0.key) }
    let records = try await get(names.map { $0.map { layout.record($0) } ?? Bytes() })
    let commands = zip(markers, records).compactMap { marker, record in
      record.flatMap { PairConversion(record: $0, marker: marker) }.map { conversion in
        Command.transaction(
          TransactionRequest(comparisons: conversion.comparisons, success: conversion.operations))
      }
    }
    var rest = commands[...]
    while !rest.isEmpty {
      let part = rest.prefixOfOneEntry(\.approximateBytes)
      rest = rest.dropFirst(part.count)
      _ = try await propose(Array(part), inBackground: true)
    }
  }
}
