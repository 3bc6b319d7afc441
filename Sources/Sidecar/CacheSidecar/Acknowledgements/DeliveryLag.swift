import DequeModule
import SidecarCore
import Synchronization

/// Measures the time from the end of an entry's lease to the first delivery of its eviction, for evictions decided in
/// this process. If a scan found the ended entry and not the watch, the time counts from that scan.
final class DeliveryLag: Sendable {
  /// The limit of evictions that are measured at the same time. The oldest ones are given up.
  private static let maxUndelivered = 100_000

  /// Evictions that were decided together, with successive numbers.
  private struct Batch {
    var first: UInt64
    /// The end of each entry's lease on the monotonic clock; nil once the eviction is delivered.
    var ends: [Int64?]
    var undeliveredCount: Int

    func contains(_ sequence: UInt64) -> Bool { sequence >= first && sequence - first < UInt64(ends.count) }

    mutating func take(_ sequence: UInt64) -> Int64? {
      let place = Int(sequence - first)
      guard let end = ends[place] else { return nil }
      ends[place] = nil
      undeliveredCount -= 1
      return end
    }
  }

  private struct State {
    var batches: Deque<Batch> = []
    var count = 0

    mutating func removeFirst() { count -= batches.removeFirst().ends.count }
  }

  private let context: SidecarContext
  private let state = Mutex(State())

  init(context: SidecarContext) { self.context = context }

  func note(_ candidates: [EvictionCandidate], from first: UInt64) {
    let now = context.clock.monotonicMilliseconds()
    let ends = candidates.indices.map { candidates[$0].endedAtMilliseconds ?? now }
    state.withLock { state in
      state.batches.append(Batch(first: first, ends: ends, undeliveredCount: ends.count))
      state.count += ends.count
      while state.count > Self.maxUndelivered, state.batches.count > 1 { state.removeFirst() }
    }
  }

  /// Call this with evictions that were delivered for the first time.
  func delivered(_ sequences: [UInt64]) {
    let now = context.clock.monotonicMilliseconds()
    let times = state.withLock { state in
      var times: [Int64] = []
      var place: Int?
      for sequence in sequences {
        if place.map({ !state.batches[$0].contains(sequence) }) ?? true {
          place = state.batches.firstIndex { $0.contains(sequence) }
        }
        if let place, let end = state.batches[place].take(sequence) { times.append(max(0, now - end)) }
      }
      while state.batches.first?.undeliveredCount == 0 { state.removeFirst() }
      return times
    }
    if !times.isEmpty { context.metrics.countLag(milliseconds: times) }
  }
}
