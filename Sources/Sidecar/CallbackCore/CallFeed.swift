import DeliveryCore
import Primitives

/// What goes to the sidecar at one time: first the answers, and then the blobs of a list. So no blob gets a lease after the answer
/// that it was deleted.
package struct Round: Hashable, Sendable {
  package var ops: [SubscriberOp]
  package var adoptions: BlobListing.Adoptions?
  /// The disk is measured after the deletions that the round acknowledges.
  package var reportsDisk: Bool = false
  /// The size of all blobs that the server has deleted for this callback, if it tells.
  package var deletedBytes: Int64?
}

package enum RoundOutcome: Hashable, Sendable {
  case complete(Receipt)
  case answersFailed(reason: String)
  case adoptionsFailed(Receipt, reason: String)

  var receipt: Receipt? {
    switch self {
    case .complete(let receipt), .adoptionsFailed(let receipt, _): receipt
    case .answersFailed: nil
    }
  }

  var failure: String? {
    switch self {
    case .complete: nil
    case .answersFailed(let reason), .adoptionsFailed(_, let reason): reason
    }
  }
}

/// The sidecar's replies to the answers of a round.
package struct Receipt: Hashable, Sendable {
  /// No event up to this number comes again.
  package var floor: UInt64 = 0
  /// The answers to events that did not wait for them.
  package var stale: [SubscriberOp] = []

  package init() {}
}

/// One subscriber's name under which events come, and the answers that the sidecar is owed under that name. One round is under
/// way at a time.
struct CallFeed: Sendable {
  private static let maxNumbersInAnswer: Int = 1_000

  let name: String
  /// Its setting has gone. It ends when the events up to `head` are answered.
  let isFormer: Bool
  private(set) var isOpen: Bool = false
  /// The journal's head at the first connection. Later events come under the present name too.
  private var head: UInt64?
  private(set) var floor: UInt64 = 0
  /// The events that wait for an answer.
  var owed: SequenceSet = SequenceSet()
  var answers: [SubscriberOp] = []
  /// The answers of the round that is under way.
  private var sending: [SubscriberOp]?
  /// That round has begun before a restore.
  private var isRoundVoid: Bool = false
  /// The sidecar has failed. The next round waits for the next look at the socket.
  var waits: Bool = false
  /// Nil if a report is due.
  var reportedAt: MonotonicTime?

  init(name: String, isFormer: Bool) {
    self.name = name
    self.isFormer = isFormer
  }

  var isIdle: Bool { sending == nil && (answers.isEmpty || !isOpen) }
  var mayBeginRound: Bool { isOpen && !waits && sending == nil }
  var hasEnded: Bool { isFormer && head.map { floor >= $0 } == true }

  mutating func open(head present: UInt64) {
    isOpen = true
    head = head ?? present
  }

  /// The open calls are still answered. All other events come again.
  mutating func close(keeping open: [UInt64]) {
    isOpen = false
    reportedAt = nil
    owed = SequenceSet(open.filter(owed.contains).map { $0...$0 })
  }

  /// After a restore, the old numbers belong to other events.
  mutating func forgetEvents() {
    let wasSending: Bool = sending != nil
    self = CallFeed(name: name, isFormer: isFormer)
    sending = wasSending ? [] : nil
    isRoundVoid = wasSending
  }

  /// Acknowledgements that follow each other are joined, which costs the sidecar much less.
  mutating func beginRound() -> [SubscriberOp] {
    var ops: [SubscriberOp] = []
    var run: (sequences: [UInt64], isGone: Bool) = ([], false)
    func endRun() {
      if !run.sequences.isEmpty { ops.append(.acknowledge(.only(run.sequences.sorted()), blobIsGone: run.isGone)) }
      run.sequences = []
    }
    for answer in exchange(&answers, with: []) {
      guard case .acknowledge(.only(let sequences), let isGone) = answer else {
        endRun()
        ops.append(answer)
        continue
      }
      if isGone != run.isGone || run.sequences.count >= Self.maxNumbersInAnswer { endRun() }
      run.isGone = isGone
      run.sequences += sequences
    }
    endRun()
    sending = ops
    isRoundVoid = false
    return ops
  }

  /// Without a receipt, the answers are repeated.
  mutating func endRound(_ receipt: Receipt?) {
    let sent: [SubscriberOp] = sending.take() ?? []
    guard let receipt else {
      answers = sent + answers
      waits = true
      return
    }
    if !isRoundVoid { floor = max(floor, receipt.floor) }
  }
}
