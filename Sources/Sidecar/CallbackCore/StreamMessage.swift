import LeaseholdClientCore
import Primitives
import TextFormats

/// A line of the event stream, as far as it matters to a callback.
package enum StreamMessage: Hashable, Sendable {
  case hello(epoch: String)
  /// `cancelled` is the number of the eviction that this event takes back.
  case event(CacheEvent, cancelled: UInt64?)

  /// Nil for a line that needs nothing.
  package init?(line: [UInt8]) throws(JSONFailure) {
    let message = try JSONValue(parsing: line)
    let kind = message.text("t") ?? ""
    if kind == "hello" {
      self = .hello(epoch: message.text("epoch") ?? "")
      return
    }
    guard var event = CacheEvent(message) else { return nil }
    switch event {
    case .delete(var order):
      order.callPath = "/evict"
      order.callBody = kind == "evict" ? line : Self.asEviction(message)
      event = .delete(order)
    case .notice(let sequence, _) where CallbackSettings.noticeKinds.contains { $0.rawValue == kind }:
      // It takes the way of an order, so the calls about one ID follow each other.
      let id = Bytes(message.text("id") ?? "")
      var order = DeletionOrder(sequence: sequence, eviction: sequence, key: id, isExplicit: true, usedSeconds: .max)
      order.refs = []
      order.callPath = "/\(kind)"
      order.callBody = line
      event = .delete(order)
    case .notice, .gap: break
    }
    self = .event(event, cancelled: message.integer("of").flatMap(UInt64.init(exactly:)))
  }

  /// To the handler, the cancel of an explicit eviction is that eviction.
  private static func asEviction(_ cancel: JSONValue) -> [UInt8] {
    let kept = ["seq", "cache", "key", "gen", "why", "used"].map { JSONMember($0, cancel[$0] ?? .null) }
    return Array(JSONValue.object([JSONMember("t", .text("evict"))] + kept).jsonText.utf8)
  }

  /// The key of an eviction whose refs are still unknown.
  package var keyWithoutRefs: Bytes? {
    if case .event(.delete(let order), _) = self, order.refs == nil { order.key } else { nil }
  }

  package mutating func set(refs: [Bytes]?) {
    guard case .event(.delete(var order), let cancelled) = self else { return }
    order.refs = refs
    self = .event(.delete(order), cancelled: cancelled)
  }
}
