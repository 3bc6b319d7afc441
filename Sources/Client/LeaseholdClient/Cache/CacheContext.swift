import LeaseholdClientCore

/// What the tasks of a `LeasedCache` share.
struct CacheContext: Sendable {
  let state = SharedState(CacheState())
  let calls: CacheCalls
  let store: StoreCalls
  let problems: ProblemLog
  let start = ContinuousClock.now

  var nowMilliseconds: Int64 { Int64(start.duration(to: .now) / .milliseconds(1)) }
}
