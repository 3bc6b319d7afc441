import Keyspace
import Primitives

/// A job that waits for a confirmation, such as `leasehold confirm ask`.
package struct ConfirmationAsker: Hashable, Sendable {
  package static let maxNameBytes: Int = 64
  /// An asker that has not been heard of for so long was killed.
  package static let lifetime: Duration = .seconds(60)

  /// It is random, so that nobody else can leave in this asker's place.
  package let name: String
  /// The name in its certificate, if that has the role `worker`.
  package let worker: String?

  package init(name: String, worker: String?) {
    self.name = name
    self.worker = worker
  }
}

/// A confirmation that an asker has opened ends when its last asker leaves. Each asker has a key of its own, so many of them do
/// not compete for one record.
extension ConfirmationPlanner {
  private static let noteOfAbandoned: String = "the job that asked has stopped"

  /// What an asker adds to a new opening, or to a new timeout.
  func joining(_ stored: StoredConfirmation, as asker: ConfirmationAsker, at now: StoreMoment) -> [Operation] {
    guard stored.record == nil else { return waiting(of: asker, for: stored, at: now)?.operations ?? [] }
    let mark: Operation = .put(PutRequest(layout.askedMark(stored.id), Bytes(asker.worker ?? "")))
    return [mark, waiting(of: asker, for: stored.id, at: now)]
  }

  /// Notes that the asker waits now. Nil for a confirmation that does not end with its askers.
  package func waiting(
    of asker: ConfirmationAsker, for stored: StoredConfirmation, at now: StoreMoment
  ) -> (comparisons: [Comparison], operations: [Operation])? {
    guard stored.isOpen, stored.askedMark != nil else { return nil }
    return (guards(stored), [waiting(of: asker, for: stored.id, at: now)])
  }

  /// Rejects the confirmation after `asker` has left; nil if it stays open. `others` are the keys of its remaining askers.
  package func abandoning(
    _ stored: StoredConfirmation, by asker: ConfirmationAsker, others: [KeyRecord], readAt revision: Int64,
    at now: StoreMoment
  ) -> JournalAddition? {
    guard let record = stored.record, stored.isOpen, let mark = stored.askedMark else { return nil }
    let mayEnd: Bool = asker.worker.map { Bytes($0) == mark.value } ?? true
    let isAwaited: Bool = others.contains { other in
      guard other.modRevision >= stored.opening, let time = other.value.text.flatMap({ Int64($0) }) else {
        return false
      }
      return .milliseconds(now.storeMilliseconds - time) < ConfirmationAsker.lifetime
    }
    guard mayEnd, !isAwaited else { return nil }
    var addition: JournalAddition = deciding(
      stored, record, .rejected, by: "", note: Self.noteOfAbandoned, caller: nil, at: now)
    addition.comparisons.append(.isUnchanged(.prefix(layout.askers(of: stored.id)), since: revision))
    // The rejection by a cancel goes first, because its record stays.
    if let pipeline = stored.pipeline { addition.comparisons.append(.isAbsent(layout.cancel(pipeline))) }
    addition.operations.append(.put(PutRequest(layout.askedMark(stored.id), mark.value)))
    return addition
  }

  private func waiting(of asker: ConfirmationAsker, for id: String, at now: StoreMoment) -> Operation {
    .put(PutRequest(layout.asker(asker.name, of: id), Bytes(String(now.storeMilliseconds))))
  }
}
