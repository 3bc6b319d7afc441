import LeaseholdClientCore

/// What the tasks of a `LeasedCache` share.
struct CacheContext: Sendable {
  let state = SharedState(CacheState())
  let calls: CacheCalls
  let store: StoreCalls
  let problems: ProblemLog
}
