import Primitives

/// The latest evictions that this process has appended to the journal, one append directly after the other.
///
/// An eviction is never cancelled without a write to the journal's head. As long as the head is that of one of these appends,
/// their evictions therefore stand, and their records need not be read before delivery.
package struct OwnAppends: Sendable {
  private struct Append: Sendable {
    /// The journal's head after it.
    var head: Bytes
    var sentAt: Int64
    /// Nil while the store has not answered.
    var revision: Int64?
  }

  /// Evictions are nearly always delivered sooner. The head does not tell that the last subscriber has acknowledged one,
  /// and that its record is gone.
  package static let memoryMilliseconds: Int64 = 1_000

  private var appends: [Append] = []

  package init() {}

  /// Call this before an append is sent that moves the head from `before` to `head`.
  package mutating func send(_ head: Bytes, after before: Bytes, at now: Int64) {
    // Something else has moved the head: it may have cancelled the earlier evictions.
    if appends.last?.head != before { appends = [] }
    appends.removeAll { now - $0.sentAt > Self.memoryMilliseconds }
    appends.append(Append(head: head, sentAt: now))
  }

  /// The store has answered. `revision` is nil if it has refused the append.
  package mutating func answer(_ head: Bytes, revision: Int64?) {
    guard let place = appends.lastIndex(where: { $0.head == head }) else { return }
    if let revision { appends[place].revision = revision } else { appends.remove(at: place) }
  }

  /// Whether the evictions of this revision are among them. Later ones of this process are, too.
  package func include(_ revision: Int64, at now: Int64) -> Bool {
    appends.contains { $0.revision == revision && now - $0.sentAt <= Self.memoryMilliseconds }
  }

  /// Whether the evictions of this revision, and later ones of this process, stood when the journal had this head. It must
  /// have been read after they were committed.
  package func stand(since revision: Int64, head: Bytes, at now: Int64) -> Bool {
    include(revision, at: now) && appends.contains { $0.head == head }
  }
}
