import CacheSidecar
import Keyspace
import Logging
import Primitives
import SidecarCore

/// Revokes empty leases, and moves the markers of half-empty ones together. Entries change leases at each renewal, and
/// evictions and other sidecars' renewals remove markers without notice. Each sidecar maintains its own leases, to
/// which no other sidecar attaches markers.
extension ClusterStore {
  private static let tidyMilliseconds: Int64 = 60_000
  private static let countsPerRound = 100
  private static let movedGroupsPerRound = 10

  package func maintain() async {
    while !Task.isCancelled {
      // A cancelled wait ends the loop.
      do { try await clock.sleep(Self.tidyMilliseconds) } catch { return }
      do { try await tidy() } catch {
        logger.debug("unused leases could not be cleaned up; trying again later", metadata: ["error": "\(error)"])
      }
    }
  }

  func tidy() async throws(SidecarStoreError) {
    let now = clock.monotonicMilliseconds()
    for lease in state.withLock({ $0.book.uncounted(at: now, limit: Self.countsPerRound) }) {
      let markers = try await asking { () async throws(EtcdFailure) in try await backend.keys(of: lease) }?
        .count { layout.isMarker($0) }
      state.withLock { state in
        if let markers { state.book.count(lease, markers: markers, at: now) } else { state.book.lost(lease) }
      }
    }
    await revokeEmptied()
    for group in state.withLock({ $0.book.scattered().prefix(Self.movedGroupsPerRound) }) {
      for lease in group { try await move(allOf: lease) }
    }
    await revokeEmptied()
  }

  /// Moves the markers of a lease to other leases with the same deadline.
  private func move(allOf lease: LeaseID) async throws(SidecarStoreError) {
    let keys = try await asking { () async throws(EtcdFailure) in try await backend.keys(of: lease) } ?? []
    let records = try await get(keys.filter { layout.isMarker($0) }).compactMap { $0 }
    _ = try await storeClock()
    var moves: [Transition] = []
    for record in records where record.lease == lease {
      guard let marker = try? EntryMarker(decoding: record.value), let deadline = marker.deadlineMilliseconds,
        let place = try await place(deadline)
      else { continue }
      moves.append(
        Transition(
          comparisons: [.isAt(record.key, revision: record.modRevision)],
          operations: [.put(PutRequest(record.key, record.value, lease: place))], revokes: [lease]))
    }
    let outcomes = try await commit(moves)
    for (move, outcome) in zip(moves, outcomes) {
      guard case .conflict = outcome, case .put(let put)? = move.operations.first else { continue }
      state.withLock { $0.book.left(put.lease) }
    }
  }

  /// Returns nil if the deadline has passed, or if there is still no lease for it.
  private func place(_ deadline: Int64) async throws(SidecarStoreError) -> LeaseID? {
    for _ in 0..<2 {
      let now = clock.monotonicMilliseconds()
      let place = state.withLock { state in
        state.estimate.clock(at: now).flatMap { clock in
          clock < deadline ? state.book.place(deadline, clock: clock, now: now) : nil
        }
      }
      switch place {
      case nil: return nil
      case .under(let lease, _, _)?: return lease
      case .nowhere(let deadline, let seconds)?: try await grant([deadline: (seconds, 1)])
      }
    }
    return nil
  }
}
