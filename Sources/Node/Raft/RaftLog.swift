import DequeModule

/// The part of the log that this member has in memory, and its progress: durable, committed, delivered, applied.
///
/// ```
///   base        applied      delivered      durable    commit          last
///    |──────────────|─────────────|─────────────|─────────|──────────────|
///    └ forgotten    └ entries held ─────────────────────────────────────▶
/// ```
/// Always `base ≤ applied ≤ delivered ≤ min(durable, commit)` and `durable, commit ≤ last`. Durable and commit are
/// independent: a quorum may commit entries that this disk has not written yet.
struct RaftLog: Sendable {
  /// The entry just before the first one in memory. Earlier entries are in a snapshot, or were dropped by a member
  /// without peers.
  private(set) var base: EntryID
  private var entries: Deque<Entry>
  private(set) var durableIndex: LogIndex
  private(set) var commitIndex: LogIndex
  /// The last entry that was added to `Output.commit`.
  private(set) var deliveredIndex: LogIndex
  private(set) var appliedIndex: LogIndex
  /// Weight of the entries after `deliveredIndex`.
  private(set) var backlogBytes: Int
  /// Completions for entries up to this term are ignored; see `truncate`.
  private var ambiguousThroughTerm: Term = 0

  /// `entries` must be durable and contiguous, and start after `base`; `commit` may be outdated.
  init(base: EntryID, entries recovered: [Entry], commit: LogIndex, applied: LogIndex) {
    self.base = base
    entries = Deque(recovered)
    let last = base.index + LogIndex(recovered.count)
    precondition((base.index...last).contains(applied), "the applied index \(applied) lies outside the recovered log")
    durableIndex = last
    commitIndex = max(applied, min(commit, last))
    deliveredIndex = applied
    appliedIndex = applied
    backlogBytes = 0
    var previous = base
    for entry in recovered {
      precondition(
        entry.index == previous.index + 1 && entry.term >= previous.term,
        "the recovered log breaks between entries \(previous.index) and \(entry.index)")
      previous = EntryID(index: entry.index, term: entry.term)
      if entry.index > applied { backlogBytes += entry.weightBytes }
    }
  }

  var lastIndex: LogIndex { base.index + LogIndex(entries.count) }

  var last: EntryID { entries.last.map { EntryID(index: $0.index, term: $0.term) } ?? base }

  /// The term of an entry; nil if it is not in memory. The base's term is known.
  func term(at index: LogIndex) -> Term? {
    if index == base.index { return base.term }
    guard index > base.index, index <= lastIndex else { return nil }
    return entries[position(index)].term
  }

  func contains(_ id: EntryID) -> Bool { term(at: id.index) == id.term }

  /// Entries from `first` on, up to a weight of `maxBytes`, but at least one if there is one.
  func slice(from first: LogIndex, maxBytes: Int) -> (entries: [Entry], bytes: Int) {
    guard first > base.index, first <= lastIndex else { return ([], 0) }
    var end = position(first)
    let start = end
    var bytes = 0
    while end < entries.count {
      let weight = entries[end].weightBytes
      if end > start, bytes + weight > maxBytes { break }
      bytes += weight
      end += 1
    }
    return (Array(entries[start..<end]), bytes)
  }

  /// The newest entry in memory with an index of at most `index` and a term of at most `term`. Terms never decrease
  /// along a log, so a binary search finds it. If even the base has a later term, the result is the index before the
  /// base, with term 0 for unknown.
  func newest(notBehind index: LogIndex, termAtMost term: Term) -> EntryID {
    var low = base.index
    var high = min(index, lastIndex)
    guard base.term <= term, high >= low else { return EntryID(index: base.index == 0 ? 0 : base.index - 1, term: 0) }
    while low < high {
      let middle = low + (high - low + 1) / 2
      if self.term(at: middle)! <= term { low = middle } else { high = middle - 1 }
    }
    return EntryID(index: low, term: self.term(at: low)!)
  }

  mutating func append(_ entry: Entry) {
    assert(entry.index == lastIndex + 1)
    backlogBytes += entry.weightBytes
    entries.append(entry)
  }

  /// Removes the entries from `index` on.
  ///
  /// Writes of removed entries may still be under way, and a later leader may send an entry with the same index and
  /// term again. The completion of the first write could then be mistaken for that of the second. The leader that
  /// causes a truncation has a later term than all removed entries, and sends an entry of its term. Completions for
  /// older terms are therefore ignored until such an entry is durable (see `markDurable`).
  mutating func truncate(from index: LogIndex) {
    precondition(
      index > commitIndex, "asked to remove committed entry \(index): the cluster's logs contradict each other")
    if durableIndex < lastIndex { ambiguousThroughTerm = max(ambiguousThroughTerm, last.term) }
    durableIndex = min(durableIndex, index - 1)
    while lastIndex >= index { backlogBytes -= entries.removeLast().weightBytes }
  }

  /// Drops all entries. The log continues after `base`, a committed entry that it does not contain. `base` counts as
  /// durable at once: writes become durable in order, so no later entry can be durable before it.
  ///
  /// Writes of dropped entries after `base` may still be under way. Their completions need no special handling: these
  /// entries followed a different entry at the index of `base`, so no later leader has them, and their completions
  /// match nothing.
  mutating func restart(behind newBase: EntryID) {
    precondition(newBase.index > commitIndex, "a state that ends at \(newBase.index) would take back what is committed")
    base = newBase
    entries.removeAll()
    durableIndex = newBase.index
    commitIndex = newBase.index
    deliveredIndex = newBase.index
    appliedIndex = newBase.index
    backlogBytes = 0
  }

  /// Returns true if the durable part has grown.
  mutating func markDurable(_ id: EntryID) -> Bool {
    guard id.index > durableIndex, contains(id), id.term > ambiguousThroughTerm else { return false }
    // Writes become durable in order, so all earlier ones are durable too.
    ambiguousThroughTerm = 0
    durableIndex = id.index
    return true
  }

  /// Returns true if the committed part has grown.
  mutating func commit(through index: LogIndex) -> Bool {
    guard index > commitIndex else { return false }
    precondition(index <= lastIndex, "entry \(index) cannot be committed: the log ends at \(lastIndex)")
    commitIndex = index
    return true
  }

  /// Delivers entries that are committed and also durable here. An entry that is durable only on other members has to
  /// wait, so that the state machine's store is never ahead of this member's log.
  mutating func deliver(into output: inout [Entry]) {
    let end = min(commitIndex, durableIndex)
    guard end > deliveredIndex else { return }
    for position in position(deliveredIndex + 1)...position(end) {
      let entry = entries[position]
      backlogBytes -= entry.weightBytes
      output.append(entry)
    }
    deliveredIndex = end
  }

  mutating func markApplied(_ index: LogIndex) {
    precondition(index <= deliveredIndex, "entry \(index) cannot be applied: only \(deliveredIndex) were handed out")
    appliedIndex = max(appliedIndex, index)
  }

  /// Drops the entries up to `index`, which must be applied.
  mutating func compact(through index: LogIndex) {
    precondition(index <= appliedIndex, "entry \(index) cannot be compacted: only \(appliedIndex) are applied")
    guard index > base.index else { return }
    let newBase = EntryID(index: index, term: term(at: index)!)
    entries.removeFirst(Int(index - base.index))
    base = newBase
  }

  private func position(_ index: LogIndex) -> Int { Int(index - base.index - 1) }
}
