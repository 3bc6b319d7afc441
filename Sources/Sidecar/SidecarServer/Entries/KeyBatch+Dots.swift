import CacheSidecar
import Primitives
import SidecarCore

/// `./x` may be a key of its own, or the key `x` as `find .` prints it.
extension KeyBatch {
  struct DottedKey: Sendable {
    /// Its position in `requests`.
    let place: Int
    let literal: Bytes
    let short: Bytes
  }

  var hasDots: Bool { !dottedKeys.isEmpty || hasDottedRefs }

  /// For a cache whose keys are paths, where both forms are the same file.
  mutating func removeDots() {
    for key in dottedKeys { requests[key.place].key = key.short }
    dottedKeys = []
    guard hasDottedRefs else { return }
    for place in requests.indices {
      guard case .register(let attributes) = requests[place].request else { continue }
      requests[place].request = .register(attributes.withoutDots)
    }
  }

  /// Directs each hit to the form of its key that is registered, and to the literal one if both are.
  func requestsForKnownKeys(in cache: SidecarCache, of sidecar: Sidecar) async throws(SidecarStoreError) -> Requests {
    let known = try await sidecar.registered(among: dottedKeys.flatMap { [$0.literal, $0.short] }, in: cache)
    var requests = requests
    for key in dottedKeys {
      if known.contains(key.literal) {
        requests[key.place].key = key.literal
      } else if known.contains(key.short), requests[key.place].request == .hit {
        requests[key.place].key = key.short
      }
    }
    return requests
  }
}

extension EntryRegistration {
  var hasDottedRefs: Bool { refs?.contains { KeyEncoding.withoutDot($0) != nil } == true }

  var withoutDots: EntryRegistration {
    var result = self
    result.refs = refs?.map { KeyEncoding.withoutDot($0) ?? $0 }
    return result
  }
}
