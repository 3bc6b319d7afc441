import Primitives
import TextFormats

/// An event that asks for the deletion of a blob.
package struct DeletionOrder: Hashable, Sendable {
  package var sequence: UInt64
  /// The number of the eviction. It differs from `sequence` if a mere hit has cancelled an explicit eviction.
  package var eviction: UInt64
  package var key: Bytes
  /// Somebody wants this blob gone although builds may read it. Only a newer upload stays.
  package var isExplicit: Bool
  /// The latest time of a use that the sidecar knows of, in seconds since 1970.
  package var usedSeconds: Int64
  /// The keys that the entry refers to; nil if they are unknown. The event itself does not name them.
  package var refs: [Bytes]?

  package init(sequence: UInt64, eviction: UInt64, key: Bytes, isExplicit: Bool, usedSeconds: Int64) {
    self.sequence = sequence
    self.eviction = eviction
    self.key = key
    self.isExplicit = isExplicit
    self.usedSeconds = usedSeconds
  }

  /// The answer that keeps the blob. The entry of a cancel lives already.
  var veto: EventAnswer { eviction == sequence ? .keep(sequence) : .acknowledge(sequence) }
}

/// What a message of the event stream means to a cache server.
package enum CacheEvent: Hashable, Sendable {
  case delete(DeletionOrder)
  /// A cancel, or another event that needs only its acknowledgement.
  case notice(sequence: UInt64, key: Bytes?)
  /// Events were lost, so blobs may have no lease.
  case gap

  /// Nil for a message that needs nothing. A key that is not UTF-8 cannot be that of a blob here.
  package init?(_ message: JSONValue) {
    let kind = message.text("t")
    if kind == "gap" {
      self = .gap
      return
    }
    guard kind != "ok", kind != "err", let sequence = message.integer("seq").flatMap(UInt64.init(exactly:)) else {
      return nil
    }
    let key = message.text("key").map { Bytes($0) }
    let isExplicit = ["deleted", "cascade"].contains(message.text("why"))
    guard let key, kind == "evict" || (kind == "cancel" && isExplicit) else {
      self = .notice(sequence: sequence, key: key)
      return
    }
    let eviction = message.integer("of").flatMap(UInt64.init(exactly:)) ?? sequence
    let used = message.text("used").flatMap { TimestampText.milliseconds($0) } ?? .max
    self = .delete(
      DeletionOrder(sequence: sequence, eviction: eviction, key: key, isExplicit: isExplicit, usedSeconds: used / 1_000)
    )
  }
}

/// A subscriber's answer to an event.
package enum EventAnswer: Hashable, Sendable {
  case acknowledge(UInt64)
  case gone(DeletionOrder)
  case keep(UInt64)
  case postpone(UInt64)
  /// Asks whether the event is still due, and keeps the sidecar from repeating it.
  case working(UInt64)
  /// Asks for the events that the sidecar has parked after too many tries.
  case kick

  private static let maxNumbersInLine = 1_000

  package var line: String {
    switch self {
    case .acknowledge(let sequence): "ack \(sequence)"
    case .gone(let order) where order.eviction == order.sequence: "ack \(order.sequence) gone"
    case .gone(let order): "ack \(order.eviction) \(order.sequence) gone"
    case .keep(let sequence): "keep \(sequence)"
    case .postpone(let sequence): "nak \(sequence)"
    case .working(let sequence): "wip \(sequence)"
    case .kick: "kick"
    }
  }

  /// Deletions that follow each other share a line, which costs the sidecar much less.
  package static func lines(of answers: [EventAnswer]) -> [String] {
    var lines: [String] = []
    var gone: [UInt64] = []
    func endLine() {
      if !gone.isEmpty { lines.append("ack \(gone.sorted().map(String.init).joined(separator: " ")) gone") }
      gone = []
    }
    for answer in answers {
      if case .gone(let order) = answer, order.eviction == order.sequence, gone.count < maxNumbersInLine {
        gone.append(order.sequence)
      } else {
        endLine()
        lines.append(answer.line)
      }
    }
    endLine()
    return lines
  }
}
