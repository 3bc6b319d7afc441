import Keyspace
import NodeCore
import Primitives
import SidecarCore
import StateMachine

/// Finds the referrers of entries that are to be evicted, read step by step as in the shell.
enum SidecarWalk {
  typealias Completion = (Result<ReferrerWalk.Verdict, ProposalError>) -> Void

  static func run(_ walk: ReferrerWalk, _ store: SimulatedStore, _ completion: @escaping Completion) {
    switch walk.need {
    case nil: completion(.success(walk.verdict()))
    case .referrers(let names)?:
      readReferrers(names[...], [], store) { result in
        goOn(walk, store, result, completion) { $0.take(referrers: $1) }
      }
    case .entries(let names)?:
      store.entries(names, SimulatedSidecar.layout) { result in
        goOn(walk, store, result, completion) { $0.take(entries: $1) }
      }
    case .remaining(let entries)?:
      store.remaining(entries.map(\.lease)) { result in
        goOn(walk, store, result, completion) { $0.take(remaining: $1, of: entries) }
      }
    }
  }

  private static func goOn<Value>(
    _ walk: ReferrerWalk, _ store: SimulatedStore, _ result: Result<Value, ProposalError>,
    _ completion: @escaping Completion, _ take: (inout ReferrerWalk, Value) -> Void
  ) {
    switch result {
    case .failure(let error): completion(.failure(error))
    case .success(let value):
      var walk = walk
      take(&walk, value)
      run(walk, store, completion)
    }
  }

  static func readReferrers(
    _ names: ArraySlice<EntryName>, _ lists: [(keys: [Bytes], revision: Int64)], _ store: SimulatedStore,
    _ completion: @escaping (Result<[(keys: [Bytes], revision: Int64)], ProposalError>) -> Void
  ) {
    guard let name = names.first else { return completion(.success(lists)) }
    var query = RangeQuery(.prefix(SimulatedSidecar.layout.referrers(of: name)))
    query.keysOnly = true
    store.range(query) { result in
      switch result {
      case .failure(let error): completion(.failure(error))
      case .success(let page):
        readReferrers(names.dropFirst(), lists + [(page.records.map(\.key), page.revision)], store, completion)
      }
    }
  }
}

extension SidecarEvictor {
  /// Renews entries that must stay and evicts the rest. Entries that were changed meanwhile are checked again.
  func settle(
    _ names: [EntryName], rounds: Int = 0, _ completion: @escaping (Result<Void, ProposalError>) -> Void
  ) {
    guard !names.isEmpty else { return completion(.success(())) }
    guard rounds < 16 else { return completion(.failure(.tooManyRequests)) }
    sidecar.store.entries(names, SimulatedSidecar.layout) { [unowned self] result in
      switch result {
      case .failure(let error): completion(.failure(error))
      case .success(let entries): judge(entries.filter(\.isOver), rounds, completion)
      }
    }
  }

  private func judge(
    _ ended: [StoredEntry], _ rounds: Int,
    _ completion: @escaping (Result<Void, ProposalError>) -> Void
  ) {
    let walk = ReferrerWalk(ended, purpose: .age, layout: SimulatedSidecar.layout, rules: SimulatedSidecar.rules)
    skipReferrers(of: ended, walk) { [unowned self] result in
      guard case .success(let (walk, more)) = result else { return completion(.failure(.timedOut)) }
      SidecarWalk.run(walk, sidecar.store) { [unowned self] result in
        switch result {
        case .failure(let error): completion(.failure(error))
        case .success(let verdict): carryOut(verdict, more, rounds, completion)
        }
      }
    }
  }

  /// Skips the search for referrers in a cache without refs. The guards ensure that it still has none.
  private func skipReferrers(
    of ended: [StoredEntry], _ walk: ReferrerWalk,
    _ completion: @escaping SimulatedStore.Completion<(walk: ReferrerWalk, guards: [Comparison])>
  ) {
    guard let cache = ended.first?.entry.cache, ended.allSatisfy({ $0.entry.cache == cache }) else {
      return completion(.success((walk, [])))
    }
    let referrers = KeyRange.prefix(SimulatedSidecar.layout.referrers(of: cache))
    sidecar.store.range(RangeQuery(referrers, limit: 1)) { result in
      completion(
        result.map { found in
          guard found.records.isEmpty else { return (walk, []) }
          var walk = walk
          walk.skipReferrers()
          return (walk, [.isEmpty(referrers)])
        })
    }
  }

  private func carryOut(
    _ verdict: ReferrerWalk.Verdict, _ guards: [Comparison], _ rounds: Int,
    _ completion: @escaping (Result<Void, ProposalError>) -> Void
  ) {
    var commands: [Command] = verdict.holds.compactMap { hold in
      guard let record = hold.stored.record else { return nil }
      let planner = sidecar.planner(of: hold.stored.entry.cache)
      let lease = LeaseID.random(in: 1_000_000...LeaseID.max, using: &sidecar.generator)
      return Command(planner.planHold(hold.stored, record, forMilliseconds: hold.milliseconds, newLease: lease))
    }
    commands += verdict.stale.map {
      .guarded([$0.guardedBy], [], [.delete(DeleteRequest(.single($0.key)))], revokes: [])
    }
    let evict = { [unowned self] in
      sidecar.journal.evict(verdict.evictions, guards: guards) { [unowned self] result in
        switch result {
        case .failure(let error): completion(.failure(error))
        case .success(let revisions):
          let lost = zip(verdict.evictions, revisions).filter { $0.1 == nil }.map { $0.0.entry }
          settle(lost + verdict.deferred, rounds: rounds + 1, completion)
        }
      }
    }
    guard !commands.isEmpty else { return evict() }
    sidecar.store.commit(commands) { result in
      switch result {
      case .failure(let error): completion(.failure(error))
      case .success: evict()
      }
    }
  }
}
