import Primitives
import Raft

/// Decides which part of the stored log stays in memory for members that lag: enough that a short absence requires no
/// transfer of the whole state, but a limited number of bytes.
package struct LogRetention: Sendable {
  private let keptEntries: UInt64
  private var marks: [(index: LogIndex, logBytes: Int64)] = []
  /// A state that is being sent, for which more entries are kept, and the length of the log when that began.
  private var held: (sending: LogIndex, logBytes: Int64)?

  package init(keptEntries: UInt64) { self.keptEntries = keptEntries }

  /// Returns the index up to which entries may be dropped.
  /// - Parameter sending: the oldest state that is being sent to another member. That member needs the entries after it
  ///   next, so they are kept, unless they take too much memory.
  package mutating func note(stored index: LogIndex, logBytes: Int64, sending: LogIndex?) -> LogIndex {
    let end = note(stored: index, logBytes: logBytes)
    guard let sending, sending < end else {
      held = nil
      return end
    }
    if held?.sending != sending { held = (sending, logBytes) }
    return logBytes - held!.logBytes < Limits.maxKeptLogBytes ? sending : end
  }

  private mutating func note(stored index: LogIndex, logBytes: Int64) -> LogIndex {
    marks.append((index, logBytes))
    var kept = 0
    for position in marks.indices.dropLast() {
      let next = marks[position + 1]
      let isFar = logBytes - next.logBytes >= Limits.keptLogBytes || index - next.index >= keptEntries
      if isFar { kept = position + 1 }
    }
    marks.removeFirst(kept)
    let oldest = marks[0]
    let isTooMuch =
      logBytes - oldest.logBytes >= Limits.keptLogBytes || index - oldest.index >= keptEntries
    return isTooMuch ? oldest.index : 0
  }
}
