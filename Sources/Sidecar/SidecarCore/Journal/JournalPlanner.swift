import Keyspace
import Primitives

/// Plans transactions that change entries and the journal together.
///
/// Evictions are committed in batches. One transaction appends their items (chunk and head). Then each entry changes in
/// its own transaction, or, if no entry has references, all change in one request that skips those that were modified
/// meanwhile. Each of these is guarded by the exact value of the head, including `appendID`. If another append comes in
/// between (a second writer, or an earlier append whose answer was lost), none of them can commit under a sequence
/// number that belongs to another eviction.
///
/// Revivals and their `cancel` items share one transaction that succeeds or fails as a whole. Every cancel in the
/// journal has therefore happened.
package struct JournalPlanner: Sendable {
  package var layout: StoreLayout

  package init(layout: StoreLayout) { self.layout = layout }

  /// A transaction that moves the head.
  package struct Append: Hashable, Sendable {
    package var head: JournalHead
    /// Nil for a trim.
    package var chunk: JournalChunk?
    package var comparisons: [Comparison]
    package var grants: [EntryLease] = []
    package var operations: [Operation]
    package var revokes: [LeaseID] = []
  }

  /// The changes to the entries after their evictions are appended, in the order of the candidates.
  package enum Changes: Hashable, Sendable {
    case each([EntryChange])
    /// Only the records change, and only those that are unmodified and, in a pair, still without a marker.
    case inBulk(PutUnchangedRequest)
  }

  package struct Evictions: Hashable, Sendable {
    package var append: Append
    package var changes: Changes
    /// Part of the comparisons of every change.
    package var headGuard: Comparison
  }

  /// `appendID` is random. There must be 1 to `Limits.maxJournalChunkItems` candidates. `guards` must hold for the
  /// whole batch.
  package func evictions(
    _ candidates: [EvictionCandidate], after head: JournalHead, appendID: UInt64, guards: [Comparison] = []
  ) -> Evictions {
    precondition(!candidates.isEmpty && candidates.count <= Limits.maxJournalChunkItems)
    let items = candidates.map { candidate in
      JournalItem.evict(
        candidate.entry, generation: candidate.record.generation, reason: candidate.reason,
        sizeBytes: candidate.record.sizeBytes, idleMilliseconds: candidate.idleMilliseconds,
        registeredAtMilliseconds: candidate.record.registeredAtMilliseconds,
        lastUseMilliseconds: (candidate.decidedAtMilliseconds - candidate.unusedMilliseconds)
          * (candidate.cause?.isProgram == true ? -1 : 1))
    }
    var append = append(items, after: head, appendID: appendID)
    append.comparisons += guards
    let headGuard = Comparison(.single(layout.journalHead), .equal, .value(append.head.encoded()))
    // By their places: a candidate is large, and so expensive to copy.
    let sequences = candidates.indices.map { head.next + UInt64($0) }
    let changes: Changes =
      if candidates.allSatisfy(\.isPlain) {
        .inBulk(
          PutUnchangedRequest(
            comparisons: [headGuard], items: candidates.indices.map { item(candidates[$0], sequence: sequences[$0]) }))
      } else {
        .each(candidates.indices.map { change(candidates[$0], sequence: sequences[$0], headGuard: headGuard) })
      }
    return Evictions(append: append, changes: changes, headGuard: headGuard)
  }

  /// Cancels evictions, all or none of them.
  package func revivals(
    _ candidates: [RevivalCandidate], after head: JournalHead, appendID: UInt64
  ) -> Append {
    precondition(!candidates.isEmpty && candidates.count <= Limits.maxJournalChunkItems)
    let items = candidates.map { candidate in
      JournalItem.cancel(candidate.entry, of: candidate.evictionSequence, generation: candidate.after.generation)
    }
    var append = append(items, after: head, appendID: appendID)
    for candidate in candidates {
      let record = layout.record(candidate.entry)
      let marker =
        candidate.rest?.marker
        ?? EntryMarker(generation: candidate.after.generation, grantedMilliseconds: candidate.terms.grantedMilliseconds)
      append.comparisons.append(.isAt(record, revision: candidate.recordRevision))
      append.grants.append(candidate.rest?.lease ?? EntryLease(id: candidate.lease, terms: candidate.terms))
      switch candidate.form {
      case .single:
        append.operations.append(
          .put(PutRequest(record, candidate.after.encoded(with: marker), lease: candidate.lease)))
      case .pair:
        append.operations.append(.put(PutRequest(record, candidate.after.encoded())))
        append.operations.append(
          .put(PutRequest(layout.marker(candidate.entry), marker.encoded(), lease: candidate.lease)))
      }
      if candidate.isUnread {
        append.operations.append(.put(PutRequest(layout.unreadAction(candidate.entry), Bytes())))
      }
    }
    return append
  }

  /// Appends items together with the change that they report, in one transaction.
  package func addition(_ addition: JournalAddition, after head: JournalHead, appendID: UInt64) -> Append {
    var append = append(addition.items, after: head, appendID: appendID)
    append.comparisons += addition.comparisons
    append.operations += addition.operations
    append.revokes = addition.revokes
    if let stamps = append.chunk?.encodedStamps() {
      append.operations.append(.put(PutRequest(layout.stamps(firstSequence: head.next), stamps)))
    }
    if let receipt = addition.receipt {
      append.comparisons.append(.isAbsent(receipt.key))
      append.operations.append(receipt.put(sequence: head.next))
    }
    return append
  }

  /// Deletes the chunks before the one that begins with `first`, which becomes the oldest sequence number in the
  /// journal.
  package func trim(to first: UInt64, after head: JournalHead, appendID: UInt64) -> Append {
    var next = head
    next.first = first
    next.appendID = appendID
    return Append(
      head: next, chunk: nil, comparisons: [headIs(head)],
      operations: [
        .put(PutRequest(layout.journalHead, next.encoded())),
        .delete(
          DeleteRequest(
            .halfOpen(
              start: layout.journalChunk(firstSequence: 0), end: layout.journalChunk(firstSequence: first)))),
        .delete(
          DeleteRequest(.halfOpen(start: layout.stamps(firstSequence: 0), end: layout.stamps(firstSequence: first)))),
      ])
  }

  /// Creates the journal, unless there is one.
  package func creation(of head: JournalHead) -> Append {
    Append(
      head: head, chunk: nil, comparisons: [.isAbsent(layout.journalHead)],
      operations: [.put(PutRequest(layout.journalHead, head.encoded()))])
  }

  private func headIs(_ head: JournalHead) -> Comparison {
    Comparison(.single(layout.journalHead), .equal, .value(head.encoded()))
  }

  private func append(_ items: [JournalItem], after head: JournalHead, appendID: UInt64) -> Append {
    let chunk = JournalChunk(firstSequence: head.next, items: items)
    var next = head
    next.next += UInt64(items.count)
    next.appendID = appendID
    return Append(
      head: next, chunk: chunk, comparisons: [headIs(head)],
      operations: [
        .put(PutRequest(layout.journalChunk(firstSequence: chunk.firstSequence), chunk.encoded())),
        .put(PutRequest(layout.journalHead, next.encoded())),
      ])
  }

  private func item(_ candidate: EvictionCandidate, sequence: UInt64) -> PutUnchangedRequest.Item {
    PutUnchangedRequest.Item(
      layout.record(candidate.entry), modRevision: candidate.recordRevision,
      value: candidate.evicted(as: sequence).encoded(),
      absentKey: candidate.form == .single ? Bytes() : layout.marker(candidate.entry))
  }

  private func change(
    _ candidate: EvictionCandidate, sequence: UInt64, headGuard: Comparison
  ) -> EntryChange {
    let recordKey = layout.record(candidate.entry)
    let after = candidate.evicted(as: sequence)
    var change = EntryChange(
      entry: candidate.entry, before: candidate.record, after: after,
      comparisons: [.isAt(recordKey, revision: candidate.recordRevision), headGuard] + candidate.guards,
      operations: [.put(PutRequest(recordKey, after.encoded()))])
    // The lease of a single record ends when the record leaves it.
    if candidate.form == .single { return change }
    let markerKey = layout.marker(candidate.entry)
    if candidate.lease != 0 {
      // The candidate's guards ensure that the marker is still on this lease.
      change.operations.append(.delete(DeleteRequest(.single(markerKey))))
      change.revokes = [candidate.lease]
    } else {
      change.comparisons.append(.isAbsent(markerKey))
    }
    return change
  }
}
