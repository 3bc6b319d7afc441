import Keyspace
import Primitives
import SidecarCore
import StateMachine

/// Turns pairs into single records, as `PairConversion` says.
extension EmbeddedStore {
  /// The pause after a pass: other sidecars may have been creating pairs.
  private static let pause = Duration.seconds(60)
  private static let lookPause = Duration.seconds(1)

  package func convertEntries(of layout: StoreLayout) async throws {
    while form(of: layout) == .pair { try await Task.sleep(for: Self.lookPause) }
    while true {
      try await convertAll(layout)
      try await Task.sleep(for: Self.pause)
    }
  }

  func convertAll(_ layout: StoreLayout) async throws(SidecarStoreError) {
    let all = KeyRange.prefix(layout.allMarkers)
    var range: KeyRange? = all
    while let next = range {
      let page = try await self.range(RangeQuery(next, limit: Int64(maxFollowers)))
      try await convert(page.records, layout)
      range = page.more ? page.records.last.flatMap { all.after($0.key) } : nil
    }
  }

  /// Puts live records that were written for a lease and have none on new ones, for their whole time. Call it when
  /// records were copied into this node without their leases, as `etcdctl make-mirror` does: otherwise all of them would
  /// be evicted.
  func grantAgain(_ layout: StoreLayout) async throws(SidecarStoreError) {
    let all = KeyRange.prefix(layout.allRecords)
    var range: KeyRange? = all
    while let next = range {
      let page = try await self.range(RangeQuery(next, limit: Int64(maxFollowers)))
      var transitions: [Transition] = []
      for stored in page.records where stored.lease == 0 {
        // A scan reports records that cannot be decoded.
        guard let (record, marker) = try? EntryRecord.decode(stored.value), record.state == .live,
          let granted = marker?.grantedMilliseconds, granted > 0
        else { continue }
        let lease = FreshLease.pick()
        transitions.append(
          Transition(
            comparisons: [.isAt(stored.key, revision: stored.modRevision)],
            grants: [EntryLease(id: lease, ttlMilliseconds: granted)],
            operations: [.put(PutRequest(stored.key, stored.value, lease: lease))]))
      }
      // One that changes meanwhile is in use by another sidecar, which has done the same.
      if !transitions.isEmpty { _ = try await commit(transitions) }
      range = page.more ? page.records.last.flatMap { all.after($0.key) } : nil
    }
  }

  /// An entry that changes meanwhile is left to the next pass.
  private func convert(_ markers: [KeyRecord], _ layout: StoreLayout) async throws(SidecarStoreError) {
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
