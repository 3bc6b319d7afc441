import Keyspace
import Primitives

/// The life cycle of a confirmation. It is OPEN once and then ends for good as approved, rejected or timed out, because
/// every step is guarded by the record that was read. Before any request, the caller commits what `dueEnding` returns.
package struct ConfirmationPlanner: Sendable {
  package static let timeoutRange: ClosedRange<Int64> = 1_000...CachePolicy.maxTTLMilliseconds
  /// How long the outcome of a confirmation remains available.
  package static let keptMilliseconds: Int64 = 7 * 86_400_000

  package enum Refusal: Hashable, Sendable {
    case unknown
    /// The request does not fit this state.
    case state(ManualConfirmation.State)
    /// It is open for this other pipeline, or for none.
    case pipeline(String?)
    /// It is open with another note.
    case otherQuestion
    /// See `ConfirmationClock.Standing.doubtful`.
    case wrongClock(errorMilliseconds: Int64)
  }

  package enum Opening: Hashable, Sendable {
    /// It is already open with the same time-out.
    case known
    case refused(Refusal)
    case change(comparisons: [Comparison], grant: EntryLease, operations: [Operation], revokes: [LeaseID])
  }

  package enum Deciding: Hashable, Sendable {
    case refused(Refusal)
    case addition(JournalAddition)
  }

  let layout: StoreLayout

  package init(layout: StoreLayout) { self.layout = layout }

  /// An open confirmation keeps its pipeline if `pipeline` is nil. It always keeps its note, which a person may have read.
  /// A request with another note is about another question, and is refused.
  package func open(
    _ stored: StoredConfirmation, timeoutMilliseconds: Int64, pipeline: String?, note: String? = nil,
    asker: ConfirmationAsker? = nil, lease: LeaseID, _ clock: ConfirmationClock
  ) -> Opening {
    var record = ManualConfirmation(
      timeoutMilliseconds: timeoutMilliseconds, openedAtMilliseconds: clock.now.wallMilliseconds)
    record.note = stored.record?.note ?? note ?? ""
    if let before = stored.record {
      guard before.state == .open else { return .refused(.state(before.state)) }
      guard pipeline == nil || pipeline == stored.pipeline else { return .refused(.pipeline(stored.pipeline)) }
      if let note, note != before.note { return .refused(.otherQuestion) }
      if before.timeoutMilliseconds == timeoutMilliseconds { return .known }
      if let doubt = Self.doubt(about: stored, clock) { return .refused(doubt) }
      record.openedAtMilliseconds = before.openedAtMilliseconds
    }
    let marker = EntryMarker(generation: 1, grantedMilliseconds: timeoutMilliseconds)
    let terms = ConfirmationTerms(start: clock.now, pipeline: pipeline ?? stored.pipeline)
    var operations: [Operation] = [
      .put(PutRequest(layout.confirmation(stored.id), record.encoded())),
      .put(PutRequest(layout.confirmationMarker(stored.id), marker.encoded(), lease: lease)),
      .put(PutRequest(layout.confirmationTerms(stored.id), terms.encoded())),
    ]
    if stored.terms?.pipeline != terms.pipeline { operations += unlinking(stored) }
    if let pipeline = terms.pipeline {
      operations.append(.put(PutRequest(layout.link(stored.id, to: pipeline), Bytes())))
    }
    if let asker { operations += joining(stored, as: asker, at: clock.now) }
    return .change(
      comparisons: guards(stored), grant: EntryLease(id: lease, ttlMilliseconds: timeoutMilliseconds),
      operations: operations, revokes: stored.lease == 0 ? [] : [stored.lease])
  }

  package func resolve(
    _ stored: StoredConfirmation, _ decision: ConfirmationDecision, by: String, note: String, caller: String?,
    _ clock: ConfirmationClock
  ) -> Deciding {
    guard let record = stored.record else { return .refused(.unknown) }
    guard record.state == .open else { return .refused(.state(record.state)) }
    if decision == .approved, let doubt = Self.doubt(about: stored, clock) { return .refused(doubt) }
    var addition = deciding(stored, record, decision, by: by, note: note, caller: caller, at: clock.now)
    if let pipeline = stored.pipeline { addition.comparisons.append(.isAbsent(layout.cancel(pipeline))) }
    return .addition(addition)
  }

  /// Ends an open confirmation whose deadline has passed, or whose pipeline has this cancel. Nil if it stays as it is.
  package func dueEnding(
    of stored: StoredConfirmation, cancel: PipelineCancel?, _ clock: ConfirmationClock
  ) -> JournalAddition? {
    guard var record = stored.record, record.state == .open else { return nil }
    if clock.standing(of: stored) == .over {
      record.state = .timedOut
      let notice = EngineNotice.confirmTimeout(id: stored.id, afterMilliseconds: record.timeoutMilliseconds)
      return ending(stored, as: record, notice, at: clock.now)
    }
    guard let cancel, let pipeline = stored.pipeline else { return nil }
    let reason = "the pipeline \(pipeline) is cancelled" + (cancel.note.isEmpty ? "" : ": \(cancel.note)")
    let note = EngineNotice.cut(reason, to: EngineNotice.maxNoteBytes)
    return deciding(stored, record, .rejected, by: cancel.by, note: note, caller: nil, at: clock.now)
  }

  /// Deletes all keys of a confirmation that is not open.
  package func removal(of stored: StoredConfirmation) -> (comparisons: [Comparison], operations: [Operation]) {
    let id: String = stored.id
    let keys = [
      layout.confirmation(id), layout.confirmationTerms(id), layout.decisionDetails(id), layout.askedMark(id),
    ]
    let ranges: [KeyRange] = keys.map { .single($0) } + [.prefix(layout.askers(of: id))]
    return (guards(stored), ranges.map { .delete(DeleteRequest($0)) } + unlinking(stored))
  }

  private static func doubt(about stored: StoredConfirmation, _ clock: ConfirmationClock) -> Refusal? {
    guard case .doubtful(let error) = clock.standing(of: stored) else { return nil }
    return .wrongClock(errorMilliseconds: error)
  }

  func deciding(
    _ stored: StoredConfirmation, _ open: ManualConfirmation, _ decision: ConfirmationDecision, by: String,
    note: String, caller: String?, at now: StoreMoment
  ) -> JournalAddition {
    var record = open
    record.state = .decided(decision)
    record.by = by
    if !note.isEmpty { record.note = note }
    let notice = EngineNotice.confirmResolved(id: stored.id, decision: decision, by: by, note: note)
    let details = DecisionDetails(question: open.note, comment: note, caller: caller)
    var addition = ending(stored, as: record, notice, at: now)
    addition.operations.append(.put(PutRequest(layout.decisionDetails(stored.id), details.encoded())))
    return addition
  }

  private func ending(
    _ stored: StoredConfirmation, as outcome: ManualConfirmation, _ notice: EngineNotice, at now: StoreMoment
  ) -> JournalAddition {
    var record = outcome
    record.endedAtMilliseconds = now.wallMilliseconds
    let stamp = NoticeStamp(timeMilliseconds: now.wallMilliseconds, opening: stored.opening, pipeline: stored.pipeline)
    var addition = JournalAddition(
      items: [.notice(notice, stamp)], comparisons: guards(stored),
      operations: [.put(PutRequest(layout.confirmation(stored.id), record.encoded()))] + unlinking(stored))
    if stored.markerRevision != 0 {
      addition.operations.append(.delete(DeleteRequest(.single(layout.confirmationMarker(stored.id)))))
    }
    if stored.lease != 0 { addition.revokes = [stored.lease] }
    return addition
  }

  private func unlinking(_ stored: StoredConfirmation) -> [Operation] {
    guard let pipeline = stored.terms?.pipeline else { return [] }
    return [.delete(DeleteRequest(.single(layout.link(stored.id, to: pipeline))))]
  }

  func guards(_ stored: StoredConfirmation) -> [Comparison] {
    [
      .isAt(layout.confirmation(stored.id), revision: stored.recordRevision),
      .isAt(layout.confirmationMarker(stored.id), revision: stored.markerRevision),
    ]
  }
}
