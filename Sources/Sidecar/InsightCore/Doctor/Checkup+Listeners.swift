import Primitives

extension Checkup {
  /// The subscribers that get no evictions.
  package struct Listeners: Hashable, Sendable {
    /// A listener that is so many events behind keeps a large journal.
    package static let farBehindEvents: UInt64 = 100_000

    package var count: Int64 = 0
    /// The listeners that are connected to the sidecar that has made the checkup.
    package var connectedHere: Int64 = 0
    package var farBehind: Int64 = 0
    /// The one that is farthest behind, if any is far behind.
    package var slowest: String?
    /// The callbacks for the events of a CI engine, which the figures above leave out.
    package var callbacks: [Subscriber] = []

    package init() {}

    /// One line for all of them; nil without listeners.
    var finding: Finding? {
      guard count > 0 else { return nil }
      let text = "\(Figures.count(count, "listener")), \(Figures.count(connectedHere)) connected here"
      guard let slowest else { return Finding(.well, .listeners, text) }
      return Finding(
        .note, .listeners, "\(text); the store keeps old events for \(Figures.count(farBehind)), such as \(slowest)",
        remedy: """
          `leasehold forget \(slowest)` removes that subscriber; a subscriber with expire=1h is removed \
          automatically
          """)
    }
  }
}
