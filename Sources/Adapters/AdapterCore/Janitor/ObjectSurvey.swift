import Primitives

/// Finds out about many objects with few requests. Where their keys lie close together in the bucket, one listing shows
/// many of them; elsewhere they are asked for one by one. An object that a listing does not show is asked for too,
/// because not every store lists in the order of the keys.
package struct ObjectSurvey: Sendable {
  package enum Step: Hashable, Sendable {
    /// List the next page after this key.
    case list(after: Bytes)
    case ask([Bytes])
  }

  /// A listing costs as much as this number of single questions.
  static let minListed = 12
  /// Questions after a listing that did not pay, before the next one is tried.
  static let maxAsked = 128

  private let wanted: [Bytes]
  private var place = 0
  private var isListingWorthwhile = true
  /// Objects that were missing in a listing.
  private var unlisted: [Bytes] = []
  package private(set) var found: [Bytes: StoredObject] = [:]

  package init(_ keys: some Sequence<Bytes>) { wanted = Set(keys).sorted() }

  /// The next request; nil when all objects are known. Those that are not in `found` do not exist.
  package mutating func next() -> Step? {
    if !unlisted.isEmpty {
      defer { unlisted = [] }
      return .ask(unlisted)
    }
    let rest = wanted[place...]
    guard let first = rest.first else { return nil }
    if isListingWorthwhile, rest.count >= Self.minListed { return .list(after: Self.predecessor(of: first)) }
    isListingWorthwhile = true
    let asked = Array(rest.prefix(Self.maxAsked))
    place += asked.count
    return .ask(asked)
  }

  package mutating func take(_ page: ObjectPage) {
    let listed = Dictionary(page.objects.map { ($0.key, $0) }) { first, _ in first }
    let end = page.continuation == nil ? nil : page.objects.last?.key
    let start = place
    while place < wanted.count, end.map({ wanted[place] <= $0 }) ?? true {
      if let object = listed[wanted[place]] { found[object.key] = object } else { unlisted.append(wanted[place]) }
      place += 1
    }
    isListingWorthwhile = place - start >= Self.minListed
  }

  package mutating func take(_ object: StoredObject) { found[object.key] = object }

  /// A key shortly before this one: without its last character.
  private static func predecessor(of key: Bytes) -> Bytes { Bytes(String(key.string.unicodeScalars.dropLast())) }
}

/// What a look at objects has found.
package struct ObjectLook: Sendable {
  package var found: [Bytes: StoredObject]
  /// Objects about which the store says nothing, with its reasons.
  package var refused: [Bytes: String]
  /// How far the store's clock is ahead of the sidecar's.
  package var clockAheadMilliseconds: Int64
  /// Objects whose evictions have been cancelled.
  package var living: Set<Bytes> = []

  package init(found: [Bytes: StoredObject], refused: [Bytes: String], clockAheadMilliseconds: Int64) {
    (self.found, self.refused, self.clockAheadMilliseconds) = (found, refused, clockAheadMilliseconds)
  }
}
