import HostSupport
import InsightCore
import Primitives
import SidecarCore
import Synchronization

/// The `InsightBook` of one cache, for all threads that change entries.
package final class CacheInsight: Sendable {
  private let book: Mutex<InsightBook>
  private let clock: SidecarClock

  init(_ policy: CachePolicy, clock: SidecarClock) {
    self.clock = clock
    book = Mutex(InsightBook(rules: CacheRules(policy: policy), at: Self.moment(clock)))
  }

  private static func moment(_ clock: SidecarClock) -> Moment {
    Moment(steady: clock.monotonicMilliseconds(), wall: clock.wallMilliseconds())
  }

  @discardableResult
  package func update<Value>(_ body: (inout InsightBook, Moment) -> Value) -> Value {
    let now = Self.moment(clock)
    return book.withLock { body(&$0, now) }
  }
}

extension HookKind {
  var reporter: Reporter {
    switch self {
    case .http: .http
    case .batch, .attached: .batch
    case .syslog: .syslog
    case .tail: .tail
    case .kernel: .kernel
    case .comparison: .comparison
    }
  }
}

/// Collects what a batch of requests has committed, so that each cache is locked once.
struct UseCollector {
  private var groups: [(cache: SidecarCache, uses: [EntryUse])] = []

  /// A renewal, or a change of an entry that was live before and after it. `lease` is the new one.
  mutating func add(_ work: EntryWork, _ lease: RenewedLease, _ change: EntryChange? = nil, revision: Int64? = nil) {
    let size = change?.after.map { CompactSize($0.sizeBytes) } ?? work.size
    var use = EntryUse(
      key: work.key, kind: work.request == .touch ? .touch : .hit, reporter: work.hook.reporter,
      hasOwnTTL: change?.after?.hasOwnTTL ?? work.hasOwnTTL,
      before: EntryFootprint(
        deadline: work.age?.deadline, size: change?.before.map { CompactSize($0.sizeBytes) } ?? size),
      after: EntryFootprint(deadline: lease.deadlineMilliseconds, size: size),
      idleMilliseconds: work.age?.idleMilliseconds, revision: revision,
      isNews: work.known.map { $0.reporter != work.hook.reporter } ?? true)
    if let change, change.before?.state != .live {
      let idle = Self.idle(work.request)
      let isAdopted = idle != nil && work.request.latenessMilliseconds == nil
      use.kind = .registration(refs: change.after?.refs ?? [], isAdopted: isAdopted)
      use.before = nil
      use.idleMilliseconds = idle
    } else if change?.grants.isEmpty == true {
      use.kind = .sizing
      use.after?.deadline = use.before?.deadline
    } else if let lateness = work.request.latenessMilliseconds {
      use.latenessMilliseconds = lateness
      use.idleMilliseconds = use.idleMilliseconds.map { max(0, $0 - lateness) }
    }
    add(use, to: work.cache)
  }

  /// A hit that has cancelled an eviction. The journal's writer reports the new deadline.
  mutating func add(_ work: EntryWork, reviving candidate: RevivalCandidate, at wallMilliseconds: Int64) {
    let idle = candidate.before.lastUse.map { max(0, wallMilliseconds - $0.at.wallMilliseconds) }
    add(
      EntryUse(
        key: work.key, kind: .hit, reporter: work.hook.reporter, hasOwnTTL: candidate.after.hasOwnTTL,
        before: EntryFootprint(deadline: nil, size: CompactSize(candidate.before.sizeBytes)), after: nil,
        idleMilliseconds: idle), to: work.cache)
  }

  private static func idle(_ request: EntryRequest) -> Int64? {
    if case .register(let registration) = request { registration.idleMilliseconds } else { nil }
  }

  private mutating func add(_ use: EntryUse, to cache: SidecarCache) {
    if let last = groups.indices.last, groups[last].cache === cache {
      groups[last].uses.append(use)
    } else {
      groups.append((cache, [use]))
    }
  }

  func report() {
    for (cache, uses) in groups { cache.insight.update { $0.note(uses, at: $1) } }
  }
}

/// How an entry stood when a request for it came.
struct LeaseAge: Sendable {
  /// On the process's monotonic clock.
  var deadline: Int64
  var idleMilliseconds: Int64

  init(_ known: RenewedLease, at now: Int64) {
    deadline = known.deadlineMilliseconds
    idleMilliseconds = max(0, now - (deadline - known.grantedMilliseconds))
  }

  /// `aging` has no open gap, so that the deadline is the same whenever it is computed.
  init(
    _ time: LeaseTime, _ stored: EntryRecord, _ key: Bytes, _ marker: EntryMarker?, _ aging: Aging, at now: Int64
  ) {
    var record = stored
    aging.date(&record, key, marker, deadline: time.deadlineMilliseconds)
    deadline = now + aging.remainingMilliseconds(of: record, key, lease: time.remainingMilliseconds)
    idleMilliseconds = aging.idleMilliseconds(of: record)
  }
}
