import LeaseholdClientCore
import Primitives
import TextFormats

/// A line of the event stream, as far as it matters to a cache's callback.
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
    if case .delete(var order) = event {
      order.callBody = kind == "evict" ? line : Self.asEviction(message)
      event = .delete(order)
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
