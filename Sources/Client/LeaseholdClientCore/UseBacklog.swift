import DequeModule
import Primitives

/// What has happened to a blob. The report of an upload also stands for its hits.
package enum BlobUse: Comparable, Sendable {
  case hit
  case upload
}

/// The uses that wait for their report, one for each key, in bounded memory.
///
/// A use that does not fit goes into a filter. The next listing of the store finds its key again.
struct UseBacklog: Sendable {
  private struct Overflow {
    var hits: KeyFilter
    var uploads: KeyFilter

    var isEmpty: Bool { hits.isEmpty && uploads.isEmpty }

    func use(of key: Bytes) -> BlobUse? {
      if uploads.mayContain(key) { return .upload }
      return hits.mayContain(key) ? .hit : nil
    }
  }

  /// The memory that a key takes beyond its bytes.
  static let overheadBytes = 96

  private let maxBytes: Int
  private var bytes = 0
  private var uses: [Bytes: BlobUse] = [:]
  private var order = Deque<Bytes>()
  private var overflow: Overflow
  /// The overflow from before the current listing.
  private var recovering: Overflow

  init(_ bounds: CacheState.Bounds) {
    maxBytes = bounds.backlogBytes
    let empty = KeyFilter(bytes: bounds.filterBytes)
    overflow = Overflow(hits: empty, uploads: empty)
    recovering = overflow
  }

  var count: Int { order.count }
  var hasOverflow: Bool { !overflow.isEmpty || !recovering.isEmpty }

  func use(of key: Bytes) -> BlobUse? {
    [uses[key], overflow.use(of: key), recovering.use(of: key)].compactMap(\.self).max()
  }

  mutating func add(_ use: BlobUse, of key: Bytes) {
    if let known = uses[key] {
      if use > known { uses[key] = use }
    } else if bytes < maxBytes {
      uses[key] = use
      order.append(key)
      bytes += key.count + Self.overheadBytes
    } else if use == .upload {
      overflow.uploads.insert(key)
    } else {
      overflow.hits.insert(key)
    }
  }

  mutating func takeOldest(_ limit: Int) -> [(key: Bytes, use: BlobUse)] {
    var taken: [(key: Bytes, use: BlobUse)] = []
    while taken.count < limit, let key = order.popFirst(), let use = uses.removeValue(forKey: key) {
      bytes -= key.count + Self.overheadBytes
      taken.append((key, use))
    }
    return taken
  }

  mutating func beginListing() {
    if recovering.isEmpty { swap(&recovering, &overflow) }
  }

  mutating func recover(_ key: Bytes) {
    if let use = recovering.use(of: key) { add(use, of: key) }
  }

  mutating func completeListing() {
    recovering.hits.removeAll()
    recovering.uploads.removeAll()
  }
}
