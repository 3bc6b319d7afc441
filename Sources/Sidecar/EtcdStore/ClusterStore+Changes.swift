import CacheSidecar
import Keyspace
import Primitives
import SidecarCore

/// Commits guarded changes, many in each of etcd's transactions (`NestedRequests`).
extension ClusterStore {
  /// The number of times that a request is tried with new leases because others have ended. After that it is a
  /// conflict.
  private static let maxPlacements = 4

  /// The lease that was chosen for a marker.
  struct PlacedMarker {
    var lease: LeaseID
    var freshMilliseconds: Int64
  }

  package func commit(_ transitions: [Transition]) async throws(SidecarStoreError) -> [TransitionOutcome] {
    var outcomes = [TransitionOutcome](repeating: .conflict, count: transitions.count)
    var open = Array(transitions.indices)
    for _ in 0..<Self.maxPlacements where !open.isEmpty {
      let placed = try await place(open.map { transitions[$0] })
      let items = zip(open, placed).map { NestedRequests.Item(index: $0, transition: $1.transition) }
      let places = Dictionary(uniqueKeysWithValues: zip(open, placed))
      let requests = NestedRequests.packed(items, joining: allowsJoining)
      open = try await send(requests, places, &outcomes)
    }
    await revokeEmptied()
    return outcomes
  }

  private var allowsJoining: Bool { state.withLock { $0.refusedShare.allowsJoining } }

  /// Sets the outcomes of these changes. Returns the indices of those that need other leases, in order.
  private func send(
    _ packed: [[NestedRequests.Group]], _ places: [Int: Placed], _ outcomes: inout [TransitionOutcome]
  ) async throws(SidecarStoreError) -> [Int] {
    var requests = packed[...]
    while let request = requests.popFirst() {
      do throws(EtcdFailure) {
        let answer = try await backend.transact(NestedRequests.request(request))
        let successes = NestedRequests.successes(of: answer.result, request)
        var undecided: [NestedRequests.Item] = []
        for (item, succeeded) in zip(request.lazy.flatMap(\.items), successes) {
          if succeeded == nil { undecided.append(item) }
          guard let succeeded, let place = places[item.index] else { continue }
          outcomes[item.index] = finish(place, succeeded, answer.revision)
        }
        note(successes)
        if !undecided.isEmpty { requests = (NestedRequests.packed(undecided, joining: false) + requests)[...] }
      } catch .leaseNotFound {
        let refused = request.flatMap(\.items)
        await forgetEnded(refused.flatMap { places[$0.index]?.markers ?? [] })
        // Later requests may depend on this one: repeat them all, in order.
        let later = requests.joined().flatMap(\.items)
        for item in later {
          for marker in places[item.index]?.markers ?? [] { state.withLock { $0.book.left(marker.lease) } }
        }
        return (refused + later).map(\.index)
      } catch .unanswered(let why) {
        // The result is a conflict for guarded changes of entries. The caller reads the entries again, and sees then
        // which changes were made.
        let areGuarded = request.flatMap(\.items).allSatisfy { places[$0.index]?.markers.isEmpty == false }
        guard areGuarded else { throw .unavailable(why) }
      } catch {
        throw error.storeError
      }
    }
    return []
  }

  private func note(_ successes: [Bool?]) {
    // The changes of a failed group count when they have been sent by themselves.
    let decided = successes.count { $0 != nil }
    let refused = successes.count { $0 == false }
    state.withLock { $0.refusedShare.note(changes: decided, refused: refused) }
  }

  package func commit(
    removing request: DeleteUnchangedRequest, with transitions: [Transition]
  ) async throws(SidecarStoreError) -> (removed: [Int64?], outcomes: [TransitionOutcome]) {
    let removals = request.items.map { item in
      Transition(
        comparisons: [.isAt(item.key, revision: item.modRevision)] + request.comparisons,
        operations: [.delete(DeleteRequest(.single(item.key)))])
    }
    let outcomes = try await commit(removals + transitions)
    return (outcomes.prefix(removals.count).map(\.revision), Array(outcomes.dropFirst(removals.count)))
  }

  package func commit(_ evictions: JournalPlanner.Evictions) async throws(SidecarStoreError) -> [Int64?]? {
    let (lead, proof) = (Transition(evictions.append), evictions.headGuard)
    switch evictions.changes {
    case .each(let changes):
      let followers = changes.map(Transition.init)
      precondition(followers.allSatisfy { $0.grants.isEmpty && $0.fitsInside })
      // One that has failed must not take others along: it may fail again and again.
      guard let (successes, revision) = try await commit(lead, followers, proof, joining: false) else { return nil }
      let revisions = zip(followers, successes).map { finish(Self.unplaced($0), $1 ?? false, revision).revision }
      await revokeEmptied()
      return revisions
    case .inBulk(let request):
      // Records that fail have been written meanwhile. Others of the same group then stay as well, until the caller has
      // read all of them again.
      let answer = try await commit(lead, request.transitions, proof, joining: allowsJoining)
      guard let (successes, revision) = answer else { return nil }
      note(successes)
      return successes.map { $0 == true ? revision : nil }
    }
  }

  /// Commits all of it in one transaction. Returns nil if the lead has failed.
  private func commit(
    _ lead: Transition, _ followers: [Transition], _ proof: Comparison, joining: Bool
  ) async throws(SidecarStoreError) -> (successes: [Bool?], revision: Int64)? {
    precondition(followers.count <= NestedRequests.maxChanges && lead.grants.isEmpty)
    // The nested transactions leave out the proof: etcd compares with the state before the lead, when it does not hold
    // yet.
    let items = followers.enumerated().map { index, follower in
      var follower = follower
      follower.comparisons.removeAll { $0 == proof }
      return NestedRequests.Item(index: index, transition: follower)
    }
    let groups = NestedRequests.groups(of: items, joining: joining)
    let request = TransactionRequest(
      comparisons: lead.comparisons, success: lead.operations + groups.map { .transaction($0.request) })
    let answer = try await asking { () async throws(EtcdFailure) in try await backend.transact(request) }
    guard answer.result.succeeded else { return nil }
    let successes = NestedRequests.successes(of: answer.result.results.dropFirst(lead.operations.count), groups)
    guard successes.count == followers.count else { throw .refused("a nested transaction without its answer") }
    return (successes, answer.revision)
  }

  private func finish(_ placed: Placed, _ succeeded: Bool, _ revision: Int64) -> TransitionOutcome {
    let left = succeeded ? placed.left : placed.markers.map(\.lease)
    if !left.isEmpty { state.withLock { state in for lease in left { state.book.left(lease) } } }
    guard succeeded else { return .conflict }
    return .done(
      placements: placed.markers.map {
        MarkerPlacement(lease: $0.lease, revision: revision, freshMilliseconds: $0.freshMilliseconds)
      }, revision: revision)
  }
}
