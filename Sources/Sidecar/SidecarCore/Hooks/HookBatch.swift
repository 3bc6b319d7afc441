import Primitives

/// Requests from many log lines, merged so that each key occurs once and all can run at the same time.
package struct HookBatch: Sendable {
  package private(set) var requests: [(key: Bytes, request: EntryRequest)] = []
  /// Number of log lines that these requests come from.
  package private(set) var lineCount = 0
  private var places: [Bytes: Int] = [:]

  package init() {}

  package var isEmpty: Bool { requests.isEmpty }

  /// Returns false if this request must wait until the batch is done, because its order with the other request for this
  /// key matters.
  package mutating func add(_ key: Bytes, _ request: EntryRequest) -> Bool {
    guard let place = places[key] else {
      places[key] = requests.count
      requests.append((key, request))
      lineCount += 1
      return true
    }
    guard let both = Self.fold(requests[place].request, request) else { return false }
    requests[place].request = both
    lineCount += 1
    return true
  }

  /// One request with the effect of both in this order; nil if there is none.
  private static func fold(_ first: EntryRequest, _ second: EntryRequest) -> EntryRequest? {
    switch (first, second) {
    case (.hit, .hit), (.read, .hit), (.register, .hit), (.evict, .evict): return first
    case (.hit, .read), (.hit, .register), (.read, .register), (.register, .register), (.hit, .evict), (.read, .evict):
      return second
    // A reader that disconnected early reports a smaller size.
    case (.read(let size), .read(let other)): return .read(sizeBytes: max(size, other))
    case (.register(var registration), .read(let size)):
      registration.sizeBytes = max(registration.sizeBytes ?? 0, size)
      return .register(registration)
    case (.register, .evict), (.evict, .hit), (.evict, .read), (.evict, .register): return nil
    case (.renew, .renew), (.hit, .renew), (.read, .renew), (.register, .renew): return first
    case (.renew, .hit), (.renew, .read), (.renew, .register), (.renew, .evict): return second
    case (.evict, .renew): return nil
    // Log lines never produce a touch.
    case (.touch, _), (_, .touch): return nil
    }
  }
}
