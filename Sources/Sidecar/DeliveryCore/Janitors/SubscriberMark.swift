import Primitives

/// What the sidecar that serves a subscriber tells the other sidecars about it. It is stored at `StoreLayout.absenceMark`.
package enum SubscriberMark: Hashable, Sendable {
  case away
  /// `shortCaches` are the caches for which it has reported a short disk.
  case connected(shortCaches: Set<String>)

  /// `owner` serves the subscriber now. The mark of any other says nothing.
  package init(stored: Bytes?, owner: UInt64) {
    let words: [String] = (stored?.text ?? "").split(separator: " ").map { String($0) }
    guard words.first == Self.text(of: owner) else {
      self = .connected(shortCaches: [])
      return
    }
    self = words.count == 1 ? .away : .connected(shortCaches: Set(words.dropFirst()))
  }

  /// The owner, followed by the short caches. Nil if there is nothing to tell.
  package func stored(by owner: UInt64) -> Bytes? {
    switch self {
    case .away:
      return Bytes(Self.text(of: owner))
    case .connected(let shortCaches):
      let words: [String] = [Self.text(of: owner)] + shortCaches.sorted()
      return shortCaches.isEmpty ? nil : Bytes(words.joined(separator: " "))
    }
  }

  private static func text(of owner: UInt64) -> String { String(owner, radix: 16) }
}
