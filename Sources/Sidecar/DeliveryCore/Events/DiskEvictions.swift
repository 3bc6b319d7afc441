import DequeModule
import Primitives

/// The recent evictions for disks, which a server that is away is spared unless they were for its own disk.
package struct DiskEvictions: Sendable {
  private struct Round {
    let sequences: SequenceSet
    let servers: Set<String>
    let atMilliseconds: Int64
  }

  /// An absence is noticed within this time, also if the server's sidecar has gone with it.
  private static let memoryMilliseconds: Int64 = 300_000
  /// Evictions that wait for the server leave holes in its cursor, which is written as a whole.
  private static let maxCursorRanges = 10_000

  private var rounds: Deque<Round> = []

  package init() {}

  package var isEmpty: Bool { rounds.isEmpty }

  /// `servers` have reported the disk.
  package mutating func add(_ sequences: SequenceSet, forDiskOf servers: Set<String>, at now: Int64) {
    if !sequences.isEmpty { rounds.append(Round(sequences: sequences, servers: servers, atMilliseconds: now)) }
  }

  package mutating func forgetOld(at now: Int64) {
    while let first = rounds.first, now - first.atMilliseconds > Self.memoryMilliseconds { rounds.removeFirst() }
  }

  /// The evictions for other disks that still wait for this server.
  package func waiting(for server: String, at cursor: SubscriberCursor) -> SequenceSet {
    var waiting = SequenceSet()
    guard cursor.above.ranges.count < Self.maxCursorRanges else { return waiting }
    for round in rounds where !round.servers.contains(server) {
      for range in round.sequences.ranges {
        for open in SequenceSet([range]).subtracting(cursor.intersection(range)).ranges { waiting.insert(open) }
      }
    }
    return waiting
  }
}
