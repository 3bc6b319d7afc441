import SidecarCore

/// Finds the requests of one round that concern the same entry. Their writes have the same conditions, so only one
/// could succeed, and etcd would need a transaction for each of them to find that out.
struct FirstRequests {
  struct Entry: Hashable {
    private let cache: ObjectIdentifier
    private let mark: KeyMark

    init(of work: EntryWork) {
      cache = ObjectIdentifier(work.cache)
      mark = work.mark
    }
  }

  private var places: [Entry: Int] = [:]

  /// The place of the first request for the same entry; nil if this is the first. Hits are left out, because
  /// `SidecarCache.admitHit` has joined them already.
  mutating func first(before work: EntryWork, at place: Int) -> Int? {
    if work.completion == nil { return nil }
    let entry = Entry(of: work)
    if let first = places[entry] { return first }
    places[entry] = place
    return nil
  }
}
