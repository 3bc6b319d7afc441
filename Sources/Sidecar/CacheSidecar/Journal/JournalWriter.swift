import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Writes the journal: every append of this process goes through its queue, one commit at a time.
///
/// A crash leaves either nothing of an append, or its items without some of the entries' changes. Such items are void
/// (their records are not EVICTING under their sequence number), and the next scan finds the evictions that are still
/// due.
package final class JournalWriter: Sendable {
  /// The outcome of some evictions.
  struct Appended {
    /// One for each; nil if its guard failed because the entry was changed first.
    var revisions: [Int64?] = []
    /// The numbers of their items, with the void ones.
    var sequences = SequenceSet()

    static func += (all: inout Appended, more: Appended) {
      all.revisions += more.revisions
      for range in more.sequences.ranges { all.sequences.insert(range) }
    }
  }

  struct Revivals {
    let candidates: [RevivalCandidate]
    let continuation: CheckedContinuation<Result<[Revival?], SidecarStoreError>, Never>
  }

  enum Job {
    case evict(
      [EvictionCandidate], guards: [Comparison], CheckedContinuation<Result<Appended, SidecarStoreError>, Never>)
    /// Requests that are committed together. No entry is in two of them.
    case revive([Revivals])
    case add(JournalAddition, CheckedContinuation<Result<UInt64?, SidecarStoreError>, Never>)
    case trim(below: UInt64, CheckedContinuation<Result<Void, SidecarStoreError>, Never>)
    case catchUp(JournalHead, CheckedContinuation<Result<Void, SidecarStoreError>, Never>)
  }

  struct State {
    var jobs = JournalQueue()
    var isRunning = false
    var index = JournalIndex()
    /// The outcome of the last append is unknown: read the head before the next one.
    var mustReload = false
    /// The streams of `advances`, by number.
    var readers: [Int: AsyncStream<Void>.Continuation] = [:]
    var lastReader = 0
    /// The numbers that this process has written. `InsightKeeper` follows the others.
    var ownSequences = SequenceSet()
    /// See `shownEpoch`; nil if the store was never restored.
    var epochSinceRestore: UInt32?
  }

  /// The maximum number of revivals in one transaction. Each needs up to three operations, and etcd allows 128 in total. Their
  /// records together have at most `maxChunkBytes`.
  static let maxRevivalsPerAppend = 32
  /// The size limit of a chunk in the store.
  private static let maxChunkBytes = 512 * 1024
  private static let maxConflictRetries = 32
  /// The number of retries without a pause. Two writers that never paused could keep each other from committing.
  private static let eagerRetries = 3
  private static let conflictBackoff = Backoff(firstMilliseconds: 2, longestMilliseconds: 32)

  let context: SidecarContext
  private let planner: JournalPlanner
  private let logger: Logger
  let lag: DeliveryLag
  let state = Mutex(State())
  let dueReads: SharedReads
  private let recentAppends: RecentAppends

  init(context: SidecarContext, logger: Logger) {
    self.context = context
    recentAppends = RecentAppends(context: context)
    dueReads = SharedReads { [recentAppends] in await $0.answer(by: context.store, recentAppends) }
    lag = DeliveryLag(context: context)
    planner = JournalPlanner(layout: context.layout)
    self.logger = logger
  }

  /// Reads the journal's head and index, or creates a journal. Must be called first.
  func open() async throws(SidecarStoreError) {
    if try await context.store.get([context.layout.journalHead])[0] == nil {
      let head = JournalHead(
        epoch: max(1, UInt32(truncatingIfNeeded: context.clock.random())), appendID: context.clock.random())
      // A conflict means that another sidecar has just created the journal: use that one.
      _ = try await context.store.commit([Transition(planner.creation(of: head))])
    }
    try await reload()
  }

  // MARK: Appending

  /// Commits these evictions, which must have their `decidedAtMilliseconds`. `guards` apply to all of them.
  func evict(
    _ candidates: [EvictionCandidate], guards: [Comparison] = []
  ) async throws(SidecarStoreError) -> Appended {
    guard !candidates.isEmpty else { return Appended() }
    return try await withCheckedContinuation { enqueue(.evict(candidates, guards: guards, $0)) }.get()
  }

  /// Cancels these evictions. Returns nil for each one whose guard failed, or whose entry is earlier in the list too:
  /// a transaction checks all guards before its first change, and etcd refuses one that writes a key twice.
  func revive(_ candidates: [RevivalCandidate]) async throws(SidecarStoreError) -> [Revival?] {
    guard !candidates.isEmpty else { return [] }
    var seen: Set<EntryName> = []
    let isFirst = candidates.map { seen.insert($0.entry).inserted }
    let distinct = zip(candidates, isFirst).compactMap { $1 ? $0 : nil }
    var done = try await withCheckedContinuation {
      enqueue(.revive([Revivals(candidates: distinct, continuation: $0)]))
    }.get()[...]
    return isFirst.map { $0 ? done.removeFirst() : nil }
  }

  /// Appends items together with the change that they report. Returns the first sequence number; nil if the change's
  /// guard failed.
  func add(_ addition: JournalAddition) async throws(SidecarStoreError) -> UInt64? {
    try await withCheckedContinuation { enqueue(.add(addition, $0)) }.get()
  }

  /// Removes whole chunks of items below `sequence`, which all subscribers have acknowledged.
  package func trim(below sequence: UInt64) async throws(SidecarStoreError) {
    try await withCheckedContinuation { enqueue(.trim(below: sequence, $0)) }.get()
  }

  /// Takes over what other sidecars append, and wakes the readers. Runs until the watch ends, which is an error.
  package func follow(from revision: Int64) async throws {
    for try await batch in context.store.watch(
      prefix: context.layout.journalHead, from: revision, telling: .changes)
    {
      if let stored = batch.events.last(where: { $0.kind == .put })?.record { try await catchUp(with: stored) }
    }
    throw SidecarStoreError.unavailable("the watch on the journal's head has ended")
  }

  package func catchUp() async throws(SidecarStoreError) {
    if let stored = try await context.store.get([context.layout.journalHead])[0] { try await catchUp(with: stored) }
  }

  /// Reloads the index if the store's head is newer. The job is queued after this process's own appends, because they
  /// are the usual reason for a new head.
  func catchUp(with stored: KeyRecord) async throws(SidecarStoreError) {
    let head = try head(in: stored)
    guard state.withLock({ $0.index.isBehind(head) }) else { return }
    try await withCheckedContinuation { enqueue(.catchUp(head, $0)) }.get()
  }

  private func head(in stored: KeyRecord) throws(SidecarStoreError) -> JournalHead {
    do { return try JournalHead(decoding: stored.value) } catch {
      throw .refused("the journal's head \(context.layout.journalHead) cannot be read: \(error)")
    }
  }

  private func enqueue(_ job: Job) {
    let mustStart = state.withLock { state in
      state.jobs.append(job)
      defer { state.isRunning = true }
      return !state.isRunning
    }
    if mustStart { Task { await run() } }
  }

  private func run() async {
    while true {
      let next = state.withLock { state -> Job? in
        let job = state.jobs.takeNext()
        if job == nil { state.isRunning = false }
        return job
      }
      guard let next else { return }
      await perform(next)
    }
  }

  private func perform(_ job: Job) async {
    switch job {
    case .evict(let candidates, let guards, let continuation):
      await answer(continuation) { () async throws(SidecarStoreError) in try await self.append(candidates, guards) }
    case .revive(let requests): await perform(requests)
    case .add(let addition, let continuation):
      await answer(continuation) { () async throws(SidecarStoreError) in try await self.append(addition) }
    case .trim(let sequence, let continuation):
      await answer(continuation) { () async throws(SidecarStoreError) in try await self.cut(below: sequence) }
    case .catchUp(let head, let continuation):
      await answer(continuation) { () async throws(SidecarStoreError) in
        if self.state.withLock({ $0.index.isBehind(head) }) { try await self.reload() }
      }
    }
  }

  private func perform(_ requests: [Revivals]) async {
    let candidates = requests.flatMap(\.candidates)
    let all = await result { () async throws(SidecarStoreError) in try await self.append(candidates) }
    var start = 0
    for request in requests {
      let places = start..<start + request.candidates.count
      request.continuation.resume(returning: all.map { Array($0[places]) })
      start = places.upperBound
    }
  }

  private func answer<T: Sendable>(
    _ continuation: CheckedContinuation<Result<T, SidecarStoreError>, Never>,
    _ body: () async throws(SidecarStoreError) -> T
  ) async {
    continuation.resume(returning: await result(body))
  }

  private func result<T>(
    _ body: () async throws(SidecarStoreError) -> T
  ) async -> Result<T, SidecarStoreError> {
    do {
      if state.withLock({ $0.mustReload }) { try await reload() }
      return .success(try await body())
    } catch {
      state.withLock { $0.mustReload = true }
      return .failure(error)
    }
  }

  private func append(
    _ candidates: [EvictionCandidate], _ guards: [Comparison]
  ) async throws(SidecarStoreError) -> Appended {
    var done = Appended()
    var start = 0
    while start < candidates.count {
      let end = endOfChunk(candidates, from: start)
      // Usually all of them fit, and need not be copied.
      let isWhole = start == 0 && end == candidates.count
      done += try await appendChunk(isWhole ? candidates : Array(candidates[start..<end]), guards)
      start = end
    }
    return done
  }

  /// From `start` on, takes as many candidates as fit into one chunk by count and bytes, but at least one. If evictions
  /// do not see each other in the store, all of them have the same level.
  private func endOfChunk(_ candidates: [EvictionCandidate], from start: Int) -> Int {
    let limits = context.store.limits
    let limit = min(candidates.count, start + limits.maxEvictions)
    var bytes = 0
    for place in start..<limit {
      bytes += candidates[place].entry.key.count + candidates[place].entry.cache.utf8.count + 64
      if bytes > Self.maxChunkBytes, place > start { return place }
      if !limits.evictionsSeeEachOther, candidates[place].level != candidates[start].level { return place }
    }
    return limit
  }

  /// Publishes items only after the changes of their entries are committed. A reader that saw an item earlier would
  /// take it for void and skip it.
  private func appendChunk(
    _ candidates: [EvictionCandidate], _ guards: [Comparison]
  ) async throws(SidecarStoreError) -> Appended {
    for attempt in 0..<Self.maxConflictRetries {
      let head = state.withLock { $0.index.head }
      let plan = planner.evictions(candidates, after: head, appendID: context.clock.random(), guards: guards)
      guard plan.approximateBytes <= Transition.maxCommitBytes || candidates.count == 1 else {
        let half = candidates.count / 2
        var done = try await appendChunk(Array(candidates[..<half]), guards)
        done += try await appendChunk(Array(candidates[half...]), guards)
        return done
      }
      guard let revisions = try await recentAppends.commit(plan, after: head) else {
        try await giveWay(attempt)
        // The journal has not changed, so another guard has failed.
        if state.withLock({ $0.index.head == head }) { return Appended(revisions: candidates.map { _ in nil }) }
        continue
      }
      noteEvicted(candidates, revisions, from: head.next)
      publish(
        plan.append, revisions: candidates.indices.map { candidates[$0].record.refs.isEmpty ? revisions[$0] ?? 0 : 0 })
      return Appended(revisions: revisions, sequences: SequenceSet([head.next...plan.append.head.next - 1]))
    }
    throw .unavailable("another sidecar is writing the journal")
  }

  private func append(_ candidates: [RevivalCandidate]) async throws(SidecarStoreError) -> [Revival?] {
    var revivals: [Revival?] = []
    var rest = candidates[...]
    while !rest.isEmpty {
      let part = Self.appendable(rest)
      rest = rest.dropFirst(part.count)
      if let done = try await appendRevivals(part) {
        revivals += done
      } else if part.count == 1 {
        revivals.append(nil)
      } else {
        // One of them has changed: append them one by one to find it.
        for candidate in part { revivals.append(try await appendRevivals([candidate])?.first) }
      }
    }
    return revivals
  }

  /// Returns as many candidates as fit into one transaction by count and bytes, but at least one.
  private static func appendable(_ candidates: ArraySlice<RevivalCandidate>) -> [RevivalCandidate] {
    var bytes = 0
    let part = candidates.prefix(maxRevivalsPerAppend).prefix { candidate in
      bytes += candidate.after.encoded().count + 4 * candidate.entry.key.count
      return bytes <= maxChunkBytes
    }
    return Array(part.isEmpty ? candidates.prefix(1) : part)
  }

  /// Returns nil if a record has changed.
  private func appendRevivals(_ candidates: [RevivalCandidate]) async throws(SidecarStoreError) -> [Revival]? {
    let preparations = Transition.preparing(candidates.flatMap(\.preparation))
    for attempt in 0..<Self.maxConflictRetries {
      let head = state.withLock { $0.index.head }
      let append = planner.revivals(candidates, after: head, appendID: context.clock.random())
      let outcome = try await context.store.commit(preparations + [Transition(append)]).last
      guard let outcome, let revision = outcome.revision else {
        try await giveWay(attempt)
        if state.withLock({ $0.index.head == head }) { return nil }
        continue
      }
      let placements = outcome.placements
      noteRevived(candidates, placements, revision: revision)
      publish(append)
      return candidates.indices.map { place in
        Revival(revision: revision, placement: placements.isEmpty ? nil : placements[place])
      }
    }
    throw .unavailable("another sidecar is writing the journal")
  }

  private func append(_ addition: JournalAddition) async throws(SidecarStoreError) -> UInt64? {
    for attempt in 0..<Self.maxConflictRetries {
      let head = state.withLock { $0.index.head }
      let append = planner.addition(addition, after: head, appendID: context.clock.random())
      if try await context.store.commit([Transition(append)])[0].revision != nil {
        publish(append)
        return head.next
      }
      try await giveWay(attempt)
      if state.withLock({ $0.index.head == head }) { return nil }
    }
    throw .unavailable("another sidecar is writing the journal")
  }

  private func cut(below sequence: UInt64) async throws(SidecarStoreError) {
    for attempt in 0..<Self.maxConflictRetries {
      let (head, target) = state.withLock { state in (state.index.head, state.index.trimTarget(below: sequence)) }
      guard target > head.first else { return }
      let append = planner.trim(to: target, after: head, appendID: context.clock.random())
      if try await context.store.commit([Transition(append)])[0].revision != nil {
        state.withLock { $0.index.noteTrim(append.head) }
        return
      }
      try await giveWay(attempt)
    }
    throw .unavailable("another sidecar is writing the journal")
  }

  /// Waits after a conflict and then reloads the head. The pause is random and grows with each attempt, so that one of
  /// several concurrent writers succeeds.
  private func giveWay(_ attempt: Int) async throws(SidecarStoreError) {
    if attempt >= Self.eagerRetries {
      let most = UInt64(Self.conflictBackoff.milliseconds(after: attempt - Self.eagerRetries))
      // Only a cancellation ends the pause early.
      try? await context.clock.pause(Int64(context.clock.random() % most) + 1)
    }
    try await reload()
  }

  /// Makes a committed append visible. `revisions`: see `JournalIndex.note`.
  private func publish(_ append: JournalPlanner.Append, revisions: [Int64] = []) {
    advance { state in
      if let chunk = append.chunk, !chunk.items.isEmpty {
        state.ownSequences.insert(chunk.firstSequence...chunk.firstSequence + UInt64(chunk.items.count) - 1)
      }
      state.index.note(append, revisions: revisions)
    }
  }

  private func advance(_ change: (inout State) -> Void) {
    let readers = state.withLock { state in
      change(&state)
      return state.readers
    }
    for reader in readers.sorted(by: { $0.key < $1.key }) { reader.value.yield() }
  }

  /// Reads the head and the index from the store.
  private func reload() async throws(SidecarStoreError) {
    guard let stored = try await context.store.get([context.layout.journalHead])[0] else {
      throw .refused("the journal's head \(context.layout.journalHead) is missing from the store")
    }
    let head = try head(in: stored)
    let known = state.withLock { $0.index }
    if known.head == head {
      state.withLock { $0.mustReload = false }
      return
    }
    if known.head.epoch != 0 {
      logger.debug("journal: the head has moved", metadata: ["from": "\(known.head.next)", "to": "\(head.next)"])
    }
    let starts = try await readChunkStarts(known.unknown(below: head))
    advance { state in
      state.index.reload(head, newStarts: starts)
      state.mustReload = false
    }
  }

  private func readChunkStarts(_ numbers: Range<UInt64>) async throws(SidecarStoreError) -> [UInt64] {
    guard !numbers.isEmpty else { return [] }
    let range = KeyRange.halfOpen(
      start: context.layout.journalChunk(firstSequence: numbers.lowerBound),
      end: context.layout.journalChunk(firstSequence: numbers.upperBound))
    var pages = StorePages(range, of: context.store, keysOnly: true)
    var starts: [UInt64] = []
    while let records = try await pages.next() {
      for record in records {
        let digits = String(decoding: record.key.array[context.layout.allJournalChunks.count...], as: UTF8.self)
        guard let first = UInt64(digits, radix: 16) else {
          throw .refused("the journal has a chunk with the name \(record.key)")
        }
        starts.append(first)
      }
    }
    return starts
  }
}
