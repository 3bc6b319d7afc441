import Glibc
import Primitives

/// Builds a keyspace from references to versions that are all in an archive. Keys come in rising order, each with its
/// references in the order in which they were made. Rejects input that no keyspace history could produce.
package struct KeyspaceLoader: Sendable {
  /// An existing key with its lease.
  package struct Attachment: Sendable {
    /// nil after it was moved to its lease.
    package var key: Bytes?
    package var lease: LeaseID
    /// Whether the key is below one of the loader's lasting prefixes.
    package var isLasting: Bool

    package init(key: Bytes? = nil, lease: LeaseID = 0, isLasting: Bool = false) {
      self.key = key
      self.lease = lease
      self.isLasting = isLasting
    }
  }

  /// Attachments of completed keys. The caller removes them from time to time.
  package var attachments: [Attachment] = []

  private let revision: Int64
  private let compactedRevision: Int64
  private let nextOrdinal: UInt64
  private let lastingPrefixes: [Bytes]
  private var builder = KeyIndexBuilder()
  /// Set by `buildIndex`.
  private var index: KeyIndex?
  private var keyCount = 0
  private var needsCompaction = false
  private var isComplete = false
  /// See `endOrder`.
  private var isInOrder = true
  /// The builder's last key, which is not settled yet.
  private var last: Last?

  /// Keys that came out of order, with the lease of their latest version.
  private var strays: [Bytes: (history: KeyHistory, lease: LeaseID)] = [:]

  private struct Last {
    var key: Bytes
    var latest: VersionReference
    /// The lease of the latest version.
    var lease: LeaseID
    var hasHistory = false
  }

  package init(revision: Int64, compactedRevision: Int64, nextOrdinal: UInt64, lastingPrefixes: [Bytes] = []) {
    self.revision = revision
    self.compactedRevision = compactedRevision
    self.nextOrdinal = nextOrdinal
    self.lastingPrefixes = lastingPrefixes
  }

  /// Call it after the last key that comes in order. The versions of the others may be mixed. Each key costs a search.
  package mutating func endOrder() { isInOrder = false }

  /// Adds a kept version. A key out of order is accepted at the cost of a search, but then all of its versions must come
  /// out of order (see `endOrder`).
  /// - Parameter lease: the version's lease; 0 for none and for tombstones.
  package mutating func add(
    key: UnsafeRawBufferPointer, _ reference: VersionReference, lease: LeaseID
  ) throws(DecodingFailure) {
    guard reference.main >= 1, reference.main <= revision, reference.ordinal < nextOrdinal else {
      throw .malformed(offset: 0, "a key version that is newer than the current revision")
    }
    guard lease == 0 || !reference.isTombstone else {
      throw .malformed(offset: 0, "a deleted key that is on a lease")
    }
    // After `endOrder`, a key may be above all others now and come again behind a higher one.
    let order = isInOrder ? last.map { Self.compare(key, $0.key) } ?? 1 : -1
    if order > 0 {
      try checkFirst(reference)
      settleLast()
      let key = Bytes(Array(key))
      builder.append(key, reference)
      last = Last(key: key, latest: reference, lease: lease)
    } else if order == 0, let latest = last?.latest {
      try Self.check(reference, after: latest)
      builder.appendToLast(reference)
      last?.latest = reference
      last?.lease = lease
      last?.hasHistory = true
    } else {
      try addStray(Bytes(Array(key)), reference, lease: lease)
    }
  }

  private mutating func addStray(
    _ key: Bytes, _ reference: VersionReference, lease: LeaseID
  ) throws(DecodingFailure) {
    if var (history, _) = strays.removeValue(forKey: key) {
      try Self.check(reference, after: history.latest)
      history.append(reference, .unknown)
      strays[key] = (history, lease)
    } else {
      try checkFirst(reference)
      strays[key] = (KeyHistory(reference, .unknown), lease)
    }
  }

  /// A history begins with a put, or with a tombstone if it was compacted at the tombstone's revision.
  private func checkFirst(_ reference: VersionReference) throws(DecodingFailure) {
    guard !reference.isTombstone || reference.main <= compactedRevision else {
      throw .malformed(offset: 0, "a key whose history begins with a deletion")
    }
  }

  private static func check(
    _ reference: VersionReference, after previous: VersionReference
  ) throws(DecodingFailure) {
    guard previous.ordinal < reference.ordinal, previous.main <= reference.main else {
      throw .malformed(offset: 0, "versions of a key out of order")
    }
    guard !previous.isTombstone || !reference.isTombstone else {
      throw .malformed(offset: 0, "a deletion of a key that is not there")
    }
  }

  private mutating func settleLast() {
    guard let last = last.take() else { return }
    if last.hasHistory || last.latest.isTombstone {
      settle(last.key, builder.lastHistory, lease: last.lease)
    } else {
      attach(last.key, to: last.lease)
    }
  }

  private mutating func settle(_ key: Bytes, _ history: KeyHistory, lease: LeaseID) {
    if !needsCompaction { needsCompaction = history.expendableCount(at: compactedRevision) > 0 }
    if history.isAlive { attach(key, to: lease) }
  }

  private mutating func attach(_ key: Bytes, to lease: LeaseID) {
    keyCount += 1
    guard lease != 0 else { return }
    let isLasting = lastingPrefixes.contains { key.hasPrefix($0) }
    attachments.append(Attachment(key: key, lease: lease, isLasting: isLasting))
  }

  /// Completes the last keys; take out their attachments afterwards. No version may follow.
  package mutating func complete() {
    guard !isComplete else { return }
    isComplete = true
    settleLast()
    for (key, (history, lease)) in strays { settle(key, history, lease: lease) }
  }

  /// Builds the index of the keys, which `finish` does otherwise. Call it after `complete`.
  package mutating func buildIndex() {
    if index == nil { index = builder.finish() }
  }

  /// An unfinished compaction restarts its walk.
  package mutating func finish(
    archive: any VersionArchive, archivedBytes: Int
  ) throws(DecodingFailure) -> Keyspace {
    complete()
    buildIndex()
    var keyspace = Keyspace()
    // Moved out of the loader, so that the index can change its nodes without a copy.
    if let index = index.take() { keyspace.index = index }
    for (key, (history, _)) in strays {
      guard keyspace.index.find(key) == nil else { throw .malformed(offset: 0, "a key that is stored twice") }
      for position in 0..<history.count { _ = keyspace.index.append(history[position], to: key) { _ in .unknown } }
    }
    keyspace.revision = revision
    keyspace.compactedRevision = compactedRevision
    keyspace.keyCount = keyCount
    keyspace.compactionCursor = needsCompaction ? Bytes() : nil
    keyspace.log = VersionLog(
      archive: archive, nextOrdinal: nextOrdinal, revision: revision, archivedBytes: archivedBytes)
    return keyspace
  }

  @inline(__always)
  private static func compare(_ left: UnsafeRawBufferPointer, _ right: Bytes) -> Int {
    right.array.withUnsafeBytes { right in
      let common = min(left.count, right.count)
      if common > 0 {
        let order = memcmp(left.baseAddress!, right.baseAddress!, common)
        if order != 0 { return Int(order) }
      }
      return left.count - right.count
    }
  }
}
