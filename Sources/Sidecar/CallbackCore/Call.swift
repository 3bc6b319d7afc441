import DeliveryCore
import LeaseholdClientCore
import Primitives
import SidecarCore

package typealias Deletion = LeaseholdClientCore.DeletionOrder

/// One event, as the `POST` that tells a server of it.
package struct Call: Hashable, Sendable {
  package let sequence: UInt64
  package let kind: EventKind
  /// The blob's key, or the ID of the pipeline or the confirmation. Calls about one subject follow each other.
  package let subject: Bytes
  package let body: [UInt8]
  /// Nil for an event of a CI engine.
  package fileprivate(set) var deletion: Deletion?

  /// For an event of a CI engine.
  package init(sequence: UInt64, kind: EventKind, id: String, body: [UInt8]) {
    self.sequence = sequence
    self.kind = kind
    self.body = body
    subject = Bytes(id)
    deletion = nil
  }

  init(_ deletion: Deletion, body: [UInt8]) {
    self.deletion = deletion
    self.body = body
    sequence = deletion.sequence
    kind = .evict
    subject = deletion.key
  }

  package var path: String { "/" + kind.rawValue }
  var text: String { "POST \(path) for \((subject.text ?? "").quotedStart)" }

  /// The subscriber's answer to the event; nil if the call is still to be made.
  func answer(after result: CallResult) -> SubscriberOp? {
    switch (result, deletion) {
    case (.done, let deletion?):
      let sequences: [UInt64] = deletion.eviction == sequence ? [sequence] : [deletion.eviction, sequence]
      return .acknowledge(.only(sequences), blobIsGone: true)
    // The entry of a cancelled eviction lives already.
    case (.kept, let deletion?) where deletion.eviction == sequence: return .keep(sequence, ttlMilliseconds: nil)
    case (.done, _), (.kept, _), (.notDue, _): return .acknowledge(sequence)
    case (.failed, _): return .nak(sequence, afterMilliseconds: nil)
    case (.handedBack, _): return nil
    }
  }
}

/// How a call has ended.
enum CallResult: Hashable, Sendable {
  /// The server has deleted the blob, or has taken the event.
  case done
  /// The server has answered an eviction with 409.
  case kept
  /// It counts as a try. `SubscriberState` decides when the event comes again.
  case failed
  /// The server may know nothing of the call. It counts as no try, and the call is the next to be made.
  case handedBack
  /// A use has rescued the blob before the call.
  case notDue
}

/// What a message of the sidecar means to a callback.
package enum CallbackMessage: Hashable, Sendable {
  case hello(epoch: UInt32, head: UInt64)
  case call(Call)
  /// This eviction needs no call any more.
  case withdrawal(eviction: UInt64)
  /// An event about this key that needs only its acknowledgement.
  case noCall(sequence: UInt64, key: Bytes)
  /// Events were lost, so blobs may have no lease.
  case gap

  package static func all(in batch: [EventMessage]) -> [CallbackMessage] {
    var messages: [CallbackMessage] = []
    for message in batch { append(message, to: &messages) }
    return messages
  }

  /// The key of a deletion whose refs are unknown. It holds up all later ones.
  package var keyWithoutRefs: Bytes? {
    if case .call(let call) = self, let deletion = call.deletion, deletion.refs == nil { deletion.key } else { nil }
  }

  package mutating func set(refs: [Bytes]) {
    guard case .call(var call) = self else { return }
    call.deletion?.refs = refs
    self = .call(call)
  }

  /// A blob whose key is not UTF-8 cannot be the server's.
  private static func append(_ message: EventMessage, to messages: inout [CallbackMessage]) {
    switch message {
    case .hello(let hello): messages.append(.hello(epoch: hello.epoch, head: hello.head))
    case .evict(let event): messages.append(CallbackMessage(event))
    case .evictBatch(let events): messages += events.map(CallbackMessage.init)
    case .cancel(let sequence, let eviction, let entry, let generation, let requestedAt, let refs):
      messages.append(.withdrawal(eviction: eviction))
      guard let requestedAt, KeyEncoding.isUTF8(entry.key) else {
        return messages.append(.noCall(sequence: sequence, key: entry.key))
      }
      let body: [UInt8] = EvictEvent.body(
        ofRequest: sequence, entry, generation: generation, atMilliseconds: requestedAt)
      messages.append(.call(Call(Deletion(sequence, evicting: eviction, entry.key, refs: refs), body: body)))
    case .notice(let sequence, let notice, _):
      let body: [UInt8] = message.bytes.dropLast()
      messages.append(.call(Call(sequence: sequence, kind: EventKind(notice), id: notice.id, body: body)))
    case .gap: messages.append(.gap)
    case .heartbeat, .ok, .failure: break
    }
  }

  private init(_ event: EvictEvent) {
    let deletion: Deletion = Deletion(event.sequence, evicting: event.sequence, event.entry.key, refs: event.refs)
    let isText: Bool = KeyEncoding.isUTF8(deletion.key)
    self = isText ? .call(Call(deletion, body: event.body)) : .noCall(sequence: event.sequence, key: deletion.key)
  }
}

extension Deletion {
  /// The server itself knows of uses that the sidecar does not, so a callback needs neither `isExplicit` nor the last use.
  fileprivate init(_ sequence: UInt64, evicting eviction: UInt64, _ key: Bytes, refs: [Bytes]?) {
    self.init(sequence: sequence, eviction: eviction, key: key, isExplicit: false, usedSeconds: 0)
    self.refs = refs
  }
}

extension EngineNotice {
  fileprivate var id: String {
    switch self {
    case .pipelineCancel(let id, _, _), .confirmTimeout(let id, _), .confirmResolved(let id, _, _, _): id
    case .service(_, let id, _): id
    }
  }
}

extension SubscriberOp {
  static func acknowledge(_ sequence: UInt64) -> SubscriberOp { .acknowledge(.only([sequence]), blobIsGone: false) }
}
