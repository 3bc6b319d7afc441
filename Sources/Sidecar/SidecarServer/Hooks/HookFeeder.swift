import CacheSidecar
import DequeModule
import InsightCore
import Primitives
import SidecarCore
import Synchronization

/// Passes the lines of a lossy hook to the sidecar, in order and in batches: while one batch is carried out, the next
/// one grows. It never blocks the caller. Lines beyond the limit are dropped and counted.
final class HookFeeder: Sendable {
  /// Batches of different caches, whose order does not matter.
  private typealias Step = [String: HookBatch]

  private struct State {
    var steps: Deque<Step> = []
    var lineCount = 0
    var isRunning = false
  }

  private let sidecar: any HookTarget
  private let hook: HookKind
  private let source: String
  private let state = Mutex(State())

  /// `source` is the hook's name in `HearingKeeper`.
  init(sidecar: any HookTarget, hook: HookKind, source: String) {
    self.sidecar = sidecar
    self.hook = hook
    self.source = source
  }

  /// The number of waiting lines.
  var backlog: Int { state.withLock { $0.lineCount } }

  func offer(_ lines: [(cache: String, key: Bytes, request: EntryRequest)]) {
    var lookups: [String: Lookups] = [:]
    let (dropped, mustStart) = state.withLock { state in
      var dropped: [String: UInt64] = [:]
      for line in lines where !sidecar.ownReads.claims(line.cache, line.key, line.request) {
        if Lookups.isHit(line.request) { lookups[line.cache, default: Lookups()].hits += 1 }
        guard state.lineCount < Limits.maxHookBacklogLines else {
          dropped[line.cache, default: 0] += 1
          continue
        }
        state.lineCount += 1
        Self.add(line, to: &state.steps)
      }
      defer { state.isRunning = state.isRunning || !state.steps.isEmpty }
      return (dropped, !state.isRunning && !state.steps.isEmpty)
    }
    for (cache, counts) in lookups { sidecar.note(counts, of: cache) }
    for (cache, count) in dropped { noteLoss(cache, count) }
    if mustStart { Task { await run() } }
  }

  private func noteLoss(_ cache: String, _ count: UInt64) {
    sidecar.metrics.countLost(hook, count)
    sidecar.ears.noteLoss(cache, source: source)
  }

  private static func add(
    _ line: (cache: String, key: Bytes, request: EntryRequest), to steps: inout Deque<Step>
  ) {
    if !steps.isEmpty {
      let last = steps.count - 1
      if steps[last][line.cache, default: HookBatch()].add(line.key, line.request) { return }
    }
    var batch = HookBatch()
    guard batch.add(line.key, line.request) else { preconditionFailure("an empty batch takes any line") }
    steps.append([line.cache: batch])
  }

  private func run() async {
    while true {
      let step = state.withLock { state -> Step? in
        if state.steps.isEmpty { state.isRunning = false }
        return state.steps.popFirst()
      }
      guard let step else { return }
      for (name, batch) in step {
        guard let cache = sidecar.caches[name] else {
          // A reload has dropped it.
          state.withLock { $0.lineCount -= batch.lineCount }
          continue
        }
        let results = await sidecar.perform(batch.requests, in: cache, hook: hook)
        let failures = results.count { if case .failure = $0 { true } else { false } }
        // Only unknown entries are refused at the quota. The known ones are still heard, and must age to make room.
        let refused = results.count { if case .failure(.spaceExceeded) = $0 { true } else { false } }
        if refused > 0 { sidecar.metrics.countLost(hook, UInt64(refused)) }
        if failures > refused { noteLoss(name, UInt64(failures - refused)) }
        state.withLock { $0.lineCount -= batch.lineCount }
      }
    }
  }
}
